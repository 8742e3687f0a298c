import { type ComponentChild, h } from 'preact'
import type { Frame } from '../protocol.js'
import { type Props, SLOWDOWNS } from './controller.js'
import { button, select } from './elements.js'

const ICONS = {
  Rewind: 'M2 2h2v12H2zM14 2v12L5 8z',
  'Step back': 'M10 2l1.5 1.5L7 8l4.5 4.5L10 14 4 8z',
  Play: 'M4 2v12l10-6z',
  Pause: 'M3 2h4v12H3zM9 2h4v12H9z',
  Step: 'M6 2L4.5 3.5 9 8l-4.5 4.5L6 14l6-6z',
}
const SPEEDS = SLOWDOWNS.map((slowdown) => [`${slowdown}`, slowdown === 1 ? 'Real time' : `1/${slowdown} speed`] as const)
const QUIET_AFTER_MS = 400

function iconButton(name: keyof typeof ICONS, onClick: () => void, className = ''): ComponentChild {
  const icon = h('svg', { viewBox: '0 0 16 16', 'aria-hidden': true }, h('path', { d: ICONS[name] }))
  return button(icon, onClick, { class: `icon ${className}`, 'aria-label': name, title: name })
}

/** Returns the sentence for the playback bar: the most important of the latest events, or a note that nothing is changing. */
function sentenceOf({ events, nowMs }: Frame): string {
  const atMs = events.at(-1)?.atMs ?? 0
  if (nowMs - atMs > QUIET_AFTER_MS) return `No role, log or key has changed since ${atMs} ms.`
  const latest = events.filter((event) => event.atMs === atMs)
  const event = latest.find(({ level }) => level === 'violation') ?? latest.findLast(({ level }) => level === 'major') ?? latest[0]
  return event?.text ?? ''
}

export function PlaybackBar({ app, frame }: Props): ComponentChild {
  const nowMs = Math.floor(app.nowMs)
  const onInput = (event: Event): void => {
    const toMs = (event.target as HTMLInputElement).valueAsNumber
    app.command({ type: 'seek', toMs: toMs === frame.startMs ? 0 : toMs })
  }
  return h(
    'div',
    { class: 'playback' },
    h(
      'div',
      { class: 'row' },
      iconButton('Rewind', () => app.command({ type: 'seek', toMs: 0 })),
      iconButton('Step back', () => app.command({ type: 'back' })),
      iconButton(app.isPlaying ? 'Pause' : 'Play', () => app.togglePlay(), 'primary'),
      iconButton('Step', () => app.command({ type: 'step' })),
      select('Speed', `${app.slowdown}`, SPEEDS, (value) => app.set({ slowdown: Number(value) })),
    ),
    h('p', { class: 'sentence', 'aria-live': app.isPlaying ? 'off' : 'polite' }, sentenceOf(frame)),
    h('input', { type: 'range', 'aria-label': 'Time in milliseconds', min: frame.startMs, max: frame.reachedMs, value: nowMs, onInput }),
    h('span', { class: 'clock' }, `${nowMs} ms`),
  )
}
