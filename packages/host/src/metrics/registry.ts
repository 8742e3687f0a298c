/**
 * A metrics registry that renders the Prometheus text format 0.0.4. Every label value is declared with its metric, so client input can
 * never become a label, and the number of series is known in advance.
 */
import { invariant } from '@balsa/util/internal'

export type LabelSets = Readonly<Record<string, readonly string[]>>
type LabelValues<L extends LabelSets> = { readonly [Name in keyof L]: L[Name][number] }

export type MetricType = 'counter' | 'gauge' | 'histogram'

export interface MetricDescription {
  readonly name: string
  readonly type: MetricType
  readonly help: string
  readonly labels: LabelSets
}

interface Metric extends MetricDescription {
  /** `labels` must already be formatted, without braces. */
  render(lines: string[], name?: string, labels?: string, omitsZeros?: boolean): void
}

const METRIC_NAME = /^[a-zA-Z_:][a-zA-Z0-9_:]*$/
const LABEL_NAME = /^[a-zA-Z_][a-zA-Z0-9_]*$/

export class Registry {
  readonly #metrics = new Map<string, Metric>()
  readonly #collectors: (() => void)[] = []

  /** Declares a counter. Its name must end in `_total`. */
  counter<const L extends LabelSets = Record<never, never>>(name: string, help: string, labels?: L): Counter<L> {
    invariant(name.endsWith('_total'), 'the name of a counter ends in _total', { name })
    return this.#add(new Counter<L>(name, 'counter', help, (labels ?? {}) as L))
  }

  gauge<const L extends LabelSets = Record<never, never>>(name: string, help: string, labels?: L): Gauge<L> {
    return this.#add(new Gauge<L>(name, 'gauge', help, (labels ?? {}) as L))
  }

  /** Declares a histogram. `bounds` are the buckets' upper limits, in ascending order. */
  histogram(name: string, help: string, bounds: readonly number[]): Histogram {
    return this.#add(new Histogram(name, help, bounds))
  }

  /** Registers a function that runs before every rendering, to update gauges from their sources. */
  collect(collector: () => void): void {
    this.#collectors.push(collector)
  }

  describe(): readonly MetricDescription[] {
    return [...this.#metrics.values()]
      .sort((a, b) => (a.name < b.name ? -1 : 1))
      .map(({ name, type, help, labels }) => ({ name, type, help, labels }))
  }

  render(): string {
    const page = new MetricsPage()
    this.addTo(page)
    return page.text()
  }

  /** Adds every series to a page, with the formatted `labels` before its own. The metrics in `sparse` leave out the series that are 0. */
  addTo(page: MetricsPage, labels = '', sparse: readonly MetricDescription[] = []): void {
    for (const collector of this.#collectors) collector()
    for (const metric of this.#metrics.values()) {
      const lines: string[] = []
      metric.render(lines, metric.name, labels, sparse.includes(metric))
      page.add(metricHeader(metric.name, metric.type, metric.help), lines)
    }
  }

  #add<M extends Metric>(metric: M): M {
    invariant(METRIC_NAME.test(metric.name), 'metric names follow the data model of Prometheus', { name: metric.name })
    invariant(!this.#metrics.has(metric.name), 'a metric is declared once', { name: metric.name })
    for (const label of Object.keys(metric.labels))
      invariant(LABEL_NAME.test(label) && !label.startsWith('__'), 'label names are valid', { label })
    this.#metrics.set(metric.name, metric)
    return metric
  }
}

interface Cell {
  /** The formatted labels, without braces. */
  readonly text: string
  value: number
}

/** A tree with one level per label, keyed by label value. The leaves are the series. */
type Cells = Cell | ReadonlyMap<string, Cells>

/** One number per combination of label values. */
class Series<L extends LabelSets> implements Metric {
  readonly name: string
  readonly type: MetricType
  readonly help: string
  readonly labels: L
  readonly #names: readonly string[]
  /** All series, created up front: Prometheus would miss the first event of a series that appears only with that event. */
  readonly #all: Cell[] = []
  readonly #root: Cells

  constructor(name: string, type: MetricType, help: string, labels: L) {
    this.name = name
    this.type = type
    this.help = help
    this.labels = labels
    this.#names = Object.keys(labels)
    this.#root = this.#cells([])
  }

  get(labels: LabelValues<L>): number {
    return this.#find(labels)?.value ?? 0
  }

  /** Finds a series without formatting its labels, because this runs for every message and command. */
  protected cell(labels: LabelValues<L>): Cell {
    const cell = this.#find(labels)
    if (cell === undefined) invariant(false, 'label values are declared with the metric', { name: this.name, labels })
    return cell
  }

  render(lines: string[], name = this.name, labels = '', omitsZeros = false): void {
    for (const { text, value } of this.#all) {
      if (omitsZeros && value === 0) continue
      const all = labels === '' || text === '' ? labels + text : `${labels},${text}`
      lines.push(all === '' ? `${name} ${formatValue(value)}` : `${name}{${all}} ${formatValue(value)}`)
    }
  }

  #cells(pairs: readonly (readonly [string, string])[]): Cells {
    const name = this.#names[pairs.length]
    if (name === undefined) {
      const cell = { text: labelText(pairs), value: 0 }
      this.#all.push(cell)
      return cell
    }
    return new Map(this.labels[name]?.map((value) => [value, this.#cells([...pairs, [name, value]])]))
  }

  #find(labels: LabelValues<L>): Cell | undefined {
    const values: Readonly<Record<string, string>> = labels
    let node: Cells | undefined = this.#root
    for (const name of this.#names) node = node instanceof Map ? node.get(values[name] ?? '') : undefined
    return node as Cell | undefined
  }
}

export class Counter<L extends LabelSets = Record<never, never>> extends Series<L> {
  increment(labels: LabelValues<L>, by = 1): void {
    invariant(by >= 0, 'a counter only grows', { name: this.name, by })
    this.cell(labels).value += by
  }

  /** @internal Returns one series, for a caller that adds to it too often to look it up each time. */
  series(labels: LabelValues<L>): { value: number } {
    return this.cell(labels)
  }
}

export class Gauge<L extends LabelSets = Record<never, never>> extends Series<L> {
  set(labels: LabelValues<L>, value: number): void {
    this.cell(labels).value = value
  }
}

export class Histogram implements Metric {
  readonly name: string
  readonly type = 'histogram'
  readonly help: string
  readonly labels: LabelSets = {}
  readonly #bounds: readonly number[]
  readonly #counts: number[]
  #count = 0
  #sum = 0

  constructor(name: string, help: string, bounds: readonly number[]) {
    invariant(bounds.length > 0 && bounds.every((bound, at) => at === 0 || bound > (bounds[at - 1] ?? Infinity)), 'bounds ascend', { name })
    this.name = name
    this.help = help
    this.#bounds = bounds
    this.#counts = bounds.map(() => 0)
  }

  get count(): number {
    return this.#count
  }

  /** Counts the observations above `value`, which is first rounded up to a bucket bound. */
  countAbove(value: number): number {
    return this.#counts.slice(0, this.#bounds.findIndex((bound) => bound >= value) + 1).reduce((left, count) => left - count, this.#count)
  }

  observe(value: number, times = 1): void {
    this.#count += times
    this.#sum += value * times
    // Most values are small, so a linear search needs fewer comparisons than a binary one.
    for (let at = 0; at < this.#bounds.length; at++) {
      if (value <= (this.#bounds[at] ?? 0)) {
        this.#counts[at] = (this.#counts[at] ?? 0) + times
        return
      }
    }
  }

  /** Appends the histogram to `lines`. `labels` must already be formatted, without braces. */
  render(lines: string[], name = this.name, labels = ''): void {
    const [beforeBound, alone] = labels === '' ? ['', ''] : [`${labels},`, `{${labels}}`]
    let cumulative = 0
    this.#bounds.forEach((bound, at) => {
      cumulative += this.#counts[at] ?? 0
      lines.push(`${name}_bucket{${beforeBound}le="${formatValue(bound)}"} ${cumulative}`)
    })
    lines.push(`${name}_bucket{${beforeBound}le="+Inf"} ${this.#count}`)
    lines.push(`${name}_sum${alone} ${formatValue(this.#sum)}`, `${name}_count${alone} ${this.#count}`)
  }
}

export const metricHeader = (name: string, type: MetricType, help: string): string =>
  `# HELP ${name} ${escapeHelp(help)}\n# TYPE ${name} ${type}`

/** Joins the series of several registries. All series of a metric must follow its one header. */
export class MetricsPage {
  /** By header: the text that `compact` has joined, and the lines that were added since. */
  readonly #metrics = new Map<string, { readonly parts: string[]; lines: string[] }>()

  add(header: string, lines: readonly string[]): void {
    const metric = this.#metrics.getOrInsertComputed(header, () => ({ parts: [], lines: [header] }))
    for (const line of lines) metric.lines.push(line)
  }

  /** Joins the lines so far. A caller that builds a large page in steps calls it after each, so that `text` has little left to do. */
  compact(): void {
    for (const metric of this.#metrics.values()) {
      if (metric.lines.length > 0) metric.parts.push([...metric.lines, ''].join('\n'))
      metric.lines = []
    }
  }

  text(): string {
    this.compact()
    return [...this.#metrics.values()].flatMap(({ parts }) => parts).join('')
  }
}

export const labelPair = (name: string, value: string): string => `${name}="${escapeLabel(value)}"`

const labelText = (pairs: readonly (readonly [string, string])[]): string => pairs.map(([name, value]) => labelPair(name, value)).join(',')

const escapeHelp = (text: string): string => text.replace(/\\/g, '\\\\').replace(/\n/g, '\\n')
const escapeLabel = (text: string): string => escapeHelp(text).replace(/"/g, '\\"')

export function formatValue(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return '+Inf'
  if (value === Number.NEGATIVE_INFINITY) return '-Inf'
  return String(value)
}

/** Returns `count` bounds, starting at `first` and growing by `factor`. They are rounded to 12 digits for readability. */
export const exponentialBounds = (first: number, factor: number, count: number): readonly number[] =>
  Array.from({ length: count }, (_, at) => Number((first * factor ** at).toPrecision(12)))
