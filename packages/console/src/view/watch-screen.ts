/** The watch screen: the events under a prefix, newest first. */
import { bytesEqual } from '@balsa/machine/internal'
import { showKey } from '../bytes.js'
import { formatCount, listed, plural } from '../format.js'
import { isDenied, needsLogin } from '../refusal.js'
import { boundsOfPrefix, describeRange, keysBelow, readableRanges } from '../rights.js'
import { follow, gapLine, type Line, lineOf, stopLine, WatchPosition, Tail } from '../watch.js'
import { timeOf } from './chart.js'
import type { Context, Screen } from './context.js'
import { button, commandLine, h, setText } from './dom.js'
import { KeyField } from './key-field.js'

const HEADINGS = ['Received', 'Revision', 'Event', 'Key', 'Value']
const MAX_LINES = 500
/** The shortest interval between redraws, however many events arrive. */
const DRAW_MS = 200

/** Creates the event list, with its Pause and Clear buttons. */
function eventList() {
  const tail = new Tail<Line>(MAX_LINES)
  const count = h('p', { class: 'note' })
  const list = h('div', { role: 'rowgroup' })
  const headings = h('div', { role: 'row' }, ...HEADINGS.map((heading) => h('span', { role: 'columnheader' }, heading)))
  const table = h('div', { class: 'events watched', role: 'table', 'aria-label': 'Events, newest first' }, headings, list)
  let drawing = false
  const draw = (): void => {
    drawing = false
    list.replaceChildren(...tail.lines.toReversed().map(itemOf))
    const left = tail.total > MAX_LINES ? `, the newest ${formatCount(MAX_LINES)} are kept` : ''
    setText(count, tail.total === 0 ? '' : `${plural(tail.total, 'event')}${left}.${tail.isHeld ? ' Paused.' : ''}`)
  }
  const add = (lines: readonly Line[], events = lines.length): void => {
    tail.add(lines, events)
    if (!drawing) setTimeout(draw, DRAW_MS)
    drawing = true
  }
  const pause = button('Pause', () => {
    tail.hold(!tail.isHeld)
    setText(pause, tail.isHeld ? 'Resume' : 'Pause')
    draw()
  })
  const clear = (): void => {
    tail.clear()
    draw()
  }
  return { add, clear, isEmpty: () => tail.total === 0, buttons: [pause, button('Clear', clear)], elements: [count, table] }
}

class WatchScreen implements Screen {
  readonly element: HTMLElement
  readonly #context: Context
  readonly #events = eventList()
  readonly #status = h('p', { class: 'note', role: 'status' }, 'Nothing is watched yet.')
  readonly #stop = button('Stop', () => this.#end('Stopped.'), { disabled: true })
  readonly #same = h('div')
  /** The watch to which the listed events belong. */
  #place: WatchPosition | null = null
  /** Cancels the current request. */
  #abort = new AbortController()
  /** Whether the watch is meant to run. It has no request while the tab is hidden or a login is missing. */
  #isOn = false

  constructor(context: Context) {
    this.#context = context
    const field = new KeyField('every key')
    const onsubmit = (event: Event): void => {
      event.preventDefault()
      this.#begin(field.key)
    }
    const buttons = [h('button', { type: 'submit', class: 'main' }, 'Watch'), this.#stop, ...this.#events.buttons]
    const form = h('form', { class: 'row', onsubmit }, h('label', { class: 'wide' }, 'Prefix', field.input), ...buttons)
    this.#same.append(commandLine(context.commands.watch(new Uint8Array(0))))
    this.element = h('div', {}, h('h1', {}, 'Watch'), form, field.escapes, this.#same, this.#status, ...this.#events.elements)
    context.userChanges.onChange(this.#events.clear)
    context.login.watch(() => this.#resume())
    // Pause the watch in a hidden tab, because a browser allows only six connections per host across all tabs.
    document.addEventListener('visibilitychange', () => (document.hidden ? this.#abort.abort() : this.#resume()))
  }

  #begin(prefix: Uint8Array): void {
    const isSame = this.#place !== null && bytesEqual(prefix, this.#place.prefix)
    if (!isSame) this.#events.clear()
    if (this.#place !== null && !this.#isOn && !this.#events.isEmpty()) this.#events.add([stopLine(this.#place, Date.now())], 0)
    if (!isSame || !this.#isOn) this.#place = new WatchPosition(prefix)
    this.#isOn = true
    this.#stop.disabled = false
    this.#same.replaceChildren(commandLine(this.#context.commands.watch(prefix)))
    this.#resume()
  }

  #end(status: string): void {
    this.#abort.abort()
    this.#isOn = false
    this.#stop.disabled = true
    setText(this.#status, status)
  }

  /** Replaces the current request with one that continues after the last event. */
  #resume(): void {
    const place = this.#place
    if (place === null || !this.#isOn) return
    this.#abort.abort()
    this.#abort = new AbortController()
    const { signal } = this.#abort
    setText(this.#status, 'Connecting …')
    const watching = `Watching ${place.prefix.length === 0 ? 'every key' : showKey(place.prefix)}.`
    follow(this.#context.gateway, place, signal, {
      onEvents: (happened) => this.#events.add(happened.map((event) => lineOf(event, Date.now()))),
      onGap: (first, last) => this.#events.add([gapLine(first, last, Date.now())], 0),
      onError: (reason) => setText(this.#status, reason === null ? watching : `${reason} Trying again …`),
    }).catch((error: unknown) => this.#showRefusal(error, place, signal))
  }

  async #showRefusal(error: unknown, { prefix }: WatchPosition, signal: AbortSignal): Promise<void> {
    const { gateway, explain } = this.#context
    const text = explain(error, `read ${keysBelow(prefix)}`)
    if (needsLogin(error)) return setText(this.#status, text)
    const readable = isDenied(error) ? await readableRanges(gateway, boundsOfPrefix(prefix)).catch(() => []) : []
    if (signal.aborted) return
    this.#end(readable.length === 0 ? text : `${text} ${gateway.user} may read ${listed(readable.map(describeRange))}.`)
  }
}

export const watchScreen = (context: Context): Screen => new WatchScreen(context)

const itemOf = ({ atMs, type, revision, key, value }: Line): HTMLElement =>
  h(
    'div',
    { role: 'row', 'data-type': type },
    h('time', { role: 'cell' }, timeOf(atMs)),
    h('span', { role: 'cell', class: 'revision' }, formatCount(revision)),
    h('b', { role: 'cell' }, type),
    h('span', { role: 'cell', class: 'key-name' }, key),
    h('span', { role: 'cell', class: 'value' }, value),
  )
