/** The watch screen: the events under a prefix, newest first. */
import { parseKey, showKey } from '../bytes.js'
import { formatCount, plural, sentence } from '../format.js'
import { Refused } from '../gateway.js'
import { follow, gapLine, type Line, lineOf, WatchPosition, Tail } from '../watch.js'
import { timeOf } from './chart.js'
import type { Context, Screen } from './context.js'
import { button, commandLine, h, setText } from './dom.js'

const HEADINGS = ['Time', 'Revision', 'Event', 'Key', 'Value']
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
  const clear = button('Clear', () => {
    tail.clear()
    draw()
  })
  return { add, buttons: [pause, clear], elements: [count, table] }
}

export function watchScreen({ gateway, commands, explain, login }: Context): Screen {
  const events = eventList()
  const field = h('input', { autocomplete: 'off', autocapitalize: 'none', spellcheck: 'false', placeholder: 'every key' })
  const start = h('button', { type: 'submit', class: 'main' }, 'Watch')
  const status = h('p', { class: 'note', role: 'status' }, 'Nothing is watched yet.')
  const same = h('div', {}, commandLine(commands.watch(new Uint8Array(0))))
  /** Cancels the current watch; null if there is none. A watch is also cancelled while the page is hidden, and resumes afterwards. */
  let abort: AbortController | null = null
  let watched: WatchPosition | null = null
  /** The position at which a refused watch resumes after a login. */
  let refused: WatchPosition | null = null
  const stop = (): void => {
    abort?.abort()
    abort = null
    setText(start, 'Watch')
  }
  const begin = (place = new WatchPosition(parseKey(field.value))): void => {
    const { prefix } = place
    const mine = new AbortController()
    abort = mine
    watched = place
    refused = null
    setText(start, 'Stop')
    setText(status, 'Connecting …')
    same.replaceChildren(commandLine(commands.watch(prefix)))
    const watching = `Watching ${prefix.length === 0 ? 'every key' : showKey(prefix)}.`
    follow(gateway, place, mine.signal, {
      onEvents: (happened) => events.add(happened.map((event) => lineOf(event, Date.now()))),
      onGap: (first, last) => events.add([gapLine(first, last, Date.now())], 0),
      onError: (reason) => setText(status, reason === null ? watching : `${sentence(reason)} Trying again …`),
    }).then(
      () => {
        if (abort === null) setText(status, 'Stopped.')
      },
      (error: unknown) => {
        if (abort !== mine) return
        stop()
        // Remember the position, so that the watch resumes after the next login. Skip this for "permission denied": the resumed watch would
        // be denied again and reopen the login dialog.
        if (error instanceof Refused && error.wantsLogin && error.message !== 'permission denied') refused = place
        setText(status, explain(error))
      },
    )
  }
  const form = h('form', { class: 'row' }, h('label', { class: 'wide' }, 'Prefix', field), start, ...events.buttons)
  form.addEventListener('submit', (event) => {
    event.preventDefault()
    if (abort === null) begin()
    else stop()
  })
  login.watch(() => {
    stop()
    if (refused !== null && gateway.isLoggedIn) begin(refused)
  })
  // Pause the watch in a hidden tab, because a browser allows only six connections per host across all tabs.
  document.addEventListener('visibilitychange', () => {
    if (document.hidden) abort?.abort()
    else if (abort?.signal.aborted === true && watched !== null) begin(watched)
  })
  return { element: h('div', {}, h('h1', {}, 'Watch'), form, same, status, ...events.elements) }
}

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
