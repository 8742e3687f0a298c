/** The members' logs, aligned by index, and their keys. */
import { type ComponentChild, h } from 'preact'
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks'
import type { EntryView, Frame, MemberView } from '../protocol.js'
import type { Props } from './controller.js'
import { panel, termClass } from './elements.js'

const STAGES = ['written', 'fsynced', 'committed', 'applied', 'snapshotted'] as const
const LEGEND = [
  ...STAGES.map((stage) => h('li', null, h('span', { class: `entry ${stage}` }, stage === 'applied' ? '✓' : ''), stage)),
  h('li', null, h('span', { class: 'entry bookkeeping narrow committed' }), 'bookkeeping'),
]

/** Returns, for each log index, whether its column is narrow. A column is narrow if it holds only the store's bookkeeping entries. */
const narrowColumns = (members: readonly MemberView[]): boolean[] =>
  members[0]?.log.map((_, at) => members.every(({ log }) => log[at] === null || log[at]?.isBookkeeping === true)) ?? []

function entryCell(entry: EntryView | null, isNarrow = false): ComponentChild {
  const width = isNarrow ? 'narrow' : ''
  if (entry === null) return h('td', null, h('div', { class: `entry empty ${width}` }))
  const { term, stage, short, long } = entry
  const title = `${long}; term ${term}; ${stage}`
  if (entry.isBookkeeping === true)
    return h('td', null, h('div', { class: `entry bookkeeping ${width} ${stage} ${termClass(term)}`, role: 'img', title }))
  return h(
    'td',
    null,
    h(
      'div',
      { class: `entry ${stage} ${termClass(term)}`, role: 'img', title },
      h('small', null, `t${term}${stage === 'applied' ? ' ✓' : ''}`),
      h('span', null, short),
    ),
  )
}

function memberRow({ id, state, log, keys }: MemberView, narrow: readonly boolean[]): ComponentChild {
  const text = keys.map(([key, value]) => `${key}=${value}`).join(' ')
  const absent = h('i', null, state === 'down' || state === 'starting' || state === 'repairing' ? state : 'none')
  return h(
    'tr',
    { key: id },
    h('th', { scope: 'row' }, `m${id}${state === 'leader' ? ' ★' : ''}`),
    log.map((entry, at) => entryCell(entry, narrow[at])),
    h('td', { class: 'rest' }),
    h('td', { class: 'keys', title: text }, h('div', null, text || absent)),
  )
}

function logTable({ members, firstIndex }: Frame): ComponentChild {
  const narrow = narrowColumns(members)
  const indexes = narrow.map((isNarrow, at) => h('th', { scope: 'col', class: isNarrow ? 'narrow' : '' }, firstIndex + at))
  return h(
    'table',
    null,
    h(
      'thead',
      null,
      h(
        'tr',
        null,
        h('th', { scope: 'row' }, 'index'),
        indexes,
        h('td', { class: 'rest' }),
        h('th', { class: 'keys', scope: 'col' }, 'keys'),
      ),
    ),
    h(
      'tbody',
      null,
      members.map((member) => memberRow(member, narrow)),
    ),
  )
}

export function LogsPanel({ frame }: Props): ComponentChild {
  const scroller = useRef<HTMLDivElement>(null)
  const endIndex = frame.firstIndex + (frame.members[0]?.log.length ?? 0)
  useLayoutEffect(() => {
    scroller.current?.scrollTo({ left: scroller.current.scrollWidth })
  }, [endIndex])
  // Rebuild the table only when its content changes, because most frames only move messages and timers.
  const content = JSON.stringify(frame.members.map(({ id, state, log, keys }) => [id, state, log, keys]))
  const table = useMemo(() => logTable(frame), [content, endIndex])
  return panel(
    'logs',
    'Logs and keys',
    h('ul', { class: 'legend' }, LEGEND),
    h('div', { class: 'log-scroll', ref: scroller, tabIndex: 0 }, table),
  )
}
