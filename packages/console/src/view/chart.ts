/** A line chart over time, whose legend shows the values under the pointer. */
import { nearestTo, pathOf, roundUp, xOf } from '../plot.js'
import type { FigureName, Mark, Sample } from '../samples.js'
import { h, setAttribute, setText, svg } from './dom.js'

export interface ChartOptions {
  readonly title: string
  /** The description shown under the title. */
  readonly about: string
  readonly lines: readonly { readonly figure: FigureName; readonly label: string }[]
  readonly format: (value: number) => string
  /** The lowest value for the top of the y-axis. */
  readonly minTop: number
  /** The text shown while there is no data. */
  readonly nothing: string
}

const WIDTH = 600
const HEIGHT = 120

const clock = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' })
export const timeOf = (atMs: number): string => clock.format(atMs)

export class Chart {
  readonly element: HTMLElement
  readonly #options: ChartOptions
  readonly #paths: readonly SVGPathElement[]
  readonly #values: readonly HTMLElement[]
  readonly #marks = svg('g', { class: 'marks' })
  readonly #pointer = svg('line', { class: 'pointer', y1: 0, y2: HEIGHT, visibility: 'hidden' })
  readonly #picture: SVGSVGElement
  readonly #top = h('span', { class: 'top' })
  readonly #when = h('span', { class: 'when' })
  readonly #axis = h('div', { class: 'axis' })
  readonly #nothing: HTMLElement
  #samples: readonly Sample[] = []
  #fromMs = 0
  #toMs = 1
  /** The pointer's position as a fraction of the width. If null, the legend shows the newest sample. */
  #pointedAt: number | null = null

  constructor(options: ChartOptions) {
    this.#options = options
    const { title, about, lines, nothing } = options
    this.#paths = lines.map((_, at) => svg('path', { class: `line line-${at}` }))
    this.#values = lines.map(() => h('b'))
    const picture = { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img' }
    const grid = [0.25, 0.5, 0.75].map((share) => svg('line', { class: 'grid', x2: WIDTH, y1: share * HEIGHT, y2: share * HEIGHT }))
    this.#picture = svg('svg', picture, ...grid, this.#marks, ...this.#paths, this.#pointer)
    this.#nothing = h('p', { class: 'nothing' }, nothing)
    const legend = lines.map(({ label }, at) => h('span', { class: `key key-${at}` }, `${label} `, this.#values[at] ?? ''))
    const plot = h('div', { class: 'plot' }, this.#picture, this.#top, this.#nothing)
    this.element = h(
      'section',
      { class: 'chart' },
      h('h2', {}, title),
      h('p', { class: 'note' }, about),
      h('p', { class: 'legend' }, ...legend, this.#when),
      plot,
      this.#axis,
    )
    plot.addEventListener('pointermove', (event) => {
      const { left, width } = plot.getBoundingClientRect()
      this.#pointedAt = (event.clientX - left) / width
      this.#showLegend()
    })
    plot.addEventListener('pointerleave', () => {
      this.#pointedAt = null
      this.#showLegend()
    })
  }

  show(samples: readonly Sample[], marks: readonly Mark[], fromMs: number, toMs: number): void {
    this.#samples = samples.filter(({ atMs }) => atMs >= fromMs)
    this.#fromMs = fromMs
    this.#toMs = toMs
    const { lines, format, minTop } = this.#options
    const values = lines.flatMap(({ figure }) => this.#samples.map((sample) => sample.values[figure] ?? 0))
    const top = roundUp(Math.max(minTop, ...values))
    const frame = { fromMs, toMs, top, width: WIDTH, height: HEIGHT }
    lines.forEach(({ figure }, at) => {
      const points = this.#samples.map(({ atMs, values: all }) => ({ atMs, value: all[figure] }))
      this.#paths[at]?.setAttribute('d', pathOf(points, frame))
    })
    const inside = marks.filter(({ atMs }) => atMs >= fromMs)
    this.#marks.replaceChildren(
      ...inside.map(({ atMs, text }) => svg('line', { x1: xOf(frame, atMs), x2: xOf(frame, atMs), y2: HEIGHT }, svg('title', {}, text))),
    )
    this.#axis.replaceChildren(...[fromMs, (fromMs + toMs) / 2, toMs].map((atMs) => h('time', {}, timeOf(atMs))))
    setText(this.#top, format(top))
    this.#nothing.hidden = lines.some(({ figure }) => this.#samples.some((sample) => sample.values[figure] !== null))
    this.#showLegend()
  }

  #showLegend(): void {
    const { title, lines, format } = this.#options
    const pointed = this.#pointedAt === null ? null : nearestTo(this.#samples, this.#fromMs + this.#pointedAt * (this.#toMs - this.#fromMs))
    const sample = pointed ?? this.#samples.at(-1)
    const texts = lines.map(({ figure }) => {
      const value = sample?.values[figure] ?? null
      return value === null ? '–' : format(value)
    })
    texts.forEach((text, at) => {
      const place = this.#values[at]
      if (place !== undefined) setText(place, text)
    })
    setText(this.#when, pointed === null ? '' : timeOf(pointed.atMs))
    const x = pointed === null ? 0 : xOf({ fromMs: this.#fromMs, toMs: this.#toMs, top: 1, width: WIDTH, height: HEIGHT }, pointed.atMs)
    for (const name of ['x1', 'x2']) setAttribute(this.#pointer, name, x)
    setAttribute(this.#pointer, 'visibility', pointed === null ? 'hidden' : 'visible')
    setAttribute(this.#picture, 'aria-label', `${title}: ${lines.map(({ label }, at) => `${label} ${texts[at]}`).join(', ')}`)
  }
}
