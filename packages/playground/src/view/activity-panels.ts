/** The three list panels: client calls, messages in flight, and events. */
import { type ComponentChild, h } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { type ClientName, CLIENTS, LIMITS } from '../actions.js'
import type { CallView, MessageView, RunEvent } from '../protocol.js'
import type { Props } from './controller.js'
import { messageIcon } from './diagram.js'
import { button, fieldList, hint, panel, select } from './elements.js'

const CALLS = [
  ['put', 'Put'],
  ['append', 'Append'],
  ['get', 'Get'],
] as const
const CLIENT_OPTIONS = CLIENTS.map((name) => [name, `Client ${name}`] as const)
const OUTCOME_MARKS = { pending: '…', ok: '→', refused: '✗', unknown: '?' }

const list = (items: ComponentChild[], empty: string): ComponentChild =>
  h('ul', { class: 'list' }, items.length > 0 ? items : h('li', { class: 'hint' }, empty))

function textInput(label: string, value: string, maxLength: number, set: (value: string) => void): ComponentChild {
  const onInput = (event: Event): void => set((event.target as HTMLInputElement).value)
  return h('label', null, label, h('input', { type: 'text', value, maxLength, onInput, autocapitalize: 'off', spellcheck: false }))
}

function callItem({ app }: Props, { client, text, outcome, result, retries, reason }: CallView, number: number): ComponentChild {
  const notes = [...(retries === 0 ? [] : [`${retries} ${retries === 1 ? 'retry' : 'retries'}`]), ...(reason === undefined ? [] : [reason])]
  const giveUp = button('Give up', () => app.act({ type: 'abort', call: number }), { class: 'link' })
  return h(
    'li',
    { key: number, class: outcome },
    h('b', null, client),
    h('span', { class: 'call' }, text),
    h('span', { class: 'result' }, `${OUTCOME_MARKS[outcome]} ${result}`),
    (notes.length > 0 || outcome === 'pending') && h('span', { class: 'notes' }, notes.join('; '), outcome === 'pending' && giveUp),
  )
}

export function ClientsPanel({ app, frame }: Props): ComponentChild {
  const [client, setClient] = useState<ClientName>('A')
  const [key, setKey] = useState('x')
  const [value, setValue] = useState('7')
  const calls = frame.calls.map((call, at) => callItem({ app, frame }, call, at + 1)).reverse()
  return panel(
    'clients',
    'Clients',
    select('Client', client, CLIENT_OPTIONS, (name) => setClient(name as ClientName)),
    h('div', { class: 'inputs' }, textInput('Key', key, LIMITS.keyLength, setKey), textInput('Value', value, LIMITS.valueLength, setValue)),
    h(
      'div',
      { class: 'row toggles' },
      CALLS.map(([type, label]) => button(label, () => app.act({ type, client, key, value: type === 'get' ? '' : value }))),
    ),
    !app.isPlaying && frame.calls.at(-1)?.outcome === 'pending' && hint('Time is paused: play or step.'),
    list(calls, 'No calls yet.'),
  )
}

function reveal(element: Element | null): void {
  element?.parentElement?.scrollIntoView({ block: 'nearest' })
}

function messageItem({ app }: Props, message: MessageView): ComponentChild {
  const { id, from, to, name, fields, isLost } = message
  const isOpen = app.message === id
  const label = [messageIcon(message), h('b', null, `m${from}→m${to}`), h('span', null, isLost ? `${name} (lost)` : name)]
  return h(
    'li',
    { key: id },
    button(label, () => app.inspect({ message: isOpen ? null : id }), { class: 'plain', 'aria-expanded': isOpen }),
    isOpen &&
      h(
        'div',
        { class: 'opened', ref: reveal },
        fieldList(fields),
        button('Drop message', () => app.act({ type: 'drop', message: id })),
      ),
  )
}

export function MessagesPanel(props: Props): ComponentChild {
  const items = props.frame.messages.map((message) => messageItem(props, message))
  return panel('messages', 'In flight', hint('Select to inspect or drop'), list(items, 'No messages in flight.'))
}

function eventItem({ atMs, level, text }: RunEvent): ComponentChild {
  return h('li', { key: `${atMs} ${text}`, class: level }, h('time', null, atMs), h('span', null, text))
}

export function EventsPanel({ app, frame }: Props): ComponentChild {
  const onChange = (): void => app.inspect({ withHeartbeats: !app.withHeartbeats })
  const toggle = h('label', null, h('input', { type: 'checkbox', checked: app.withHeartbeats, onChange }), 'Heartbeats')
  const items = useMemo(() => frame.events.map(eventItem).reverse(), [JSON.stringify(frame.events)])
  const earlier = frame.hasEarlierEvents ? [h('li', { key: 'earlier', class: 'hint' }, 'Go back in time to see earlier events.')] : []
  return panel('events', 'Events', toggle, list([...items, ...earlier], 'Nothing has happened yet.'))
}
