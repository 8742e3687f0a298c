/** The members on a circle, with their election timers and the messages between them. */
import { type ComponentChild, h } from 'preact'
import { DEFAULT_ELECTION_TIMEOUT_MS } from '@balsa/raft/internal'
import { areConnected } from '../actions.js'
import { SCENARIOS } from '../lessons/scenarios.js'
import type { Frame, MemberView, MessageContent, MessageView } from '../protocol.js'
import type { Props } from './controller.js'
import { stateName, termClass } from './elements.js'

interface Point {
  readonly x: number
  readonly y: number
}

const MEMBER_RADIUS = 28
const TIMER_RADIUS = 33
const LETTERS = { vote: 'V', append: 'A', snapshot: 'S', heartbeat: '', other: '•' }

function positionOf({ members }: Frame, id: number): Point {
  const angle = (2 * Math.PI * members.findIndex((member) => member.id === id)) / members.length
  return { x: 150 * Math.sin(angle), y: -(members.length > 5 ? 145 : 122) * Math.cos(angle) }
}

function memberNode({ app, frame }: Props, member: MemberView): ComponentChild {
  const { id, state, term, votedFor, timeoutAtMs } = member
  const { x, y } = positionOf(frame, id)
  const longestMs = 2 * (SCENARIOS[frame.link.scenario].core.electionTimeoutMs ?? DEFAULT_ELECTION_TIMEOUT_MS)
  const remaining = Math.max(0, ((timeoutAtMs ?? 0) - app.nowMs) / longestMs)
  const isElecting = !frame.members.some((other) => other.term === term && other.id === votedFor && other.state !== 'candidate')
  const label = state === 'follower' && votedFor !== null && isElecting ? `voted for m${votedFor}` : stateName(member)
  const onClick = (): void => app.set({ member: id })
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key !== 'Enter' && event.key !== ' ') return
    event.preventDefault()
    onClick()
  }
  const control = {
    role: 'button',
    tabindex: 0,
    'aria-pressed': app.selected === member,
    'aria-label': `m${id}, ${stateName(member)}, term ${term}`,
    onClick,
    onKeyDown,
  } as const
  return h(
    'g',
    { key: id, class: `member ${state} ${termClass(term)}`, transform: `translate(${x} ${y})`, ...control },
    h('circle', { class: 'halo', r: TIMER_RADIUS + 6 }),
    h('circle', { class: 'body', r: state === 'leader' ? TIMER_RADIUS : MEMBER_RADIUS }),
    timeoutAtMs !== null &&
      h('circle', { class: 'timer', r: TIMER_RADIUS, pathLength: 1, 'stroke-dasharray': `${remaining} 1`, transform: 'rotate(-90)' }),
    h('text', { class: 'name', y: -1 }, `m${id}`),
    h('text', { class: 'term', y: 13 }, `term ${term}`),
    h('text', { class: 'role', y: y < 0 ? -45 : 54 }, state === 'leader' ? '★ leader' : label),
  )
}

function messageShape({ kind, reply }: Pick<MessageContent, 'kind' | 'reply'>): ComponentChild {
  const mark = reply === null || kind === 'heartbeat' ? LETTERS[kind] : { yes: '✓', no: '✗' }[reply]
  return h(
    'g',
    { class: `shape ${kind} ${reply ?? 'request'}` },
    h('circle', { r: kind === 'heartbeat' ? 4 : 9 }),
    h('text', { y: 4 }, mark),
  )
}

export function messageIcon(message: Pick<MessageContent, 'kind' | 'reply'>): ComponentChild {
  return h('svg', { class: 'message-icon', viewBox: '-10 -10 20 20', 'aria-hidden': true }, messageShape(message))
}

function messageNode({ app, frame }: Props, message: MessageView): ComponentChild {
  const { id, sentMs, arrivalMs, isLost } = message
  const [from, to] = [positionOf(frame, message.from), positionOf(frame, message.to)]
  const length = Math.hypot(to.x - from.x, to.y - from.y)
  const [dx, dy] = [(to.x - from.x) / length, (to.y - from.y) / length]
  const progress = Math.min(1, Math.max(0, (app.nowMs - sentMs) / (arrivalMs - sentMs)))
  const along = TIMER_RADIUS + (isLost ? progress / 2 : progress) * (length - 2 * TIMER_RADIUS)
  // Draw a message to the right of the line between its two members. Messages that were sent together go side by side.
  const earlier = frame.messages.filter(
    (other) => other.id < id && other.from === message.from && other.to === message.to && other.sentMs === sentMs,
  )
  const aside = 6 + 8 * earlier.length
  const transform = `translate(${from.x + dx * along - dy * aside} ${from.y + dy * along + dx * aside})`
  return h(
    'g',
    {
      key: id,
      class: app.message === id ? 'message selected' : 'message',
      transform,
      opacity: isLost ? 1 - 0.8 * progress : 1,
      onPointerDown: () => app.inspect({ message: id }),
    },
    h('circle', { class: 'halo', r: 14 }),
    messageShape(message),
  )
}

export function Diagram(props: Props): ComponentChild {
  const { frame } = props
  const ids = frame.members.map(({ id }) => id)
  const links = ids.flatMap((one, at) =>
    ids.slice(at + 1).map((other) => {
      const [a, b] = [positionOf(frame, one), positionOf(frame, other)]
      return h('line', { class: areConnected(frame.groups, one, other) ? '' : 'cut', x1: a.x, y1: a.y, x2: b.x, y2: b.y })
    }),
  )
  const messages = frame.messages.filter(({ from, to }) => from !== to && ids.includes(from) && ids.includes(to))
  return h(
    'svg',
    { class: 'diagram', viewBox: ids.length === 5 ? '-195 -182 390 342' : '-200 -205 400 410', role: 'group', 'aria-label': 'Members' },
    h('g', null, links),
    h(
      'g',
      null,
      frame.members.map((member) => memberNode(props, member)),
    ),
    h(
      'g',
      { 'aria-hidden': true },
      messages.map((message) => messageNode(props, message)),
    ),
  )
}
