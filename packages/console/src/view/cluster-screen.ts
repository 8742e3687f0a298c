/** The cluster screen: each member's role, health and log position, and how many failures the cluster can tolerate. */
import type { ClusterReport, MemberReport } from '@balsa/server/internal'
import { alarmTexts, healthOf, lagOf, type LogScale, logScale, placeOn, quorumVerdict, roleOf, summaryOf } from '../cluster.js'
import { formatBytes, formatCount } from '../format.js'
import type { Context, Screen, Seen } from './context.js'
import { commandLine, facts, h, setAttribute, setChildren, setText, table, tableRow } from './dom.js'
import { consoleAt } from './other-members.js'

const COLUMNS = ['Member', 'Role', 'Term', 'Health', 'Log', 'Lag', 'Version', 'Client port'] as const

const BARS = [
  ['applied', 'applied'],
  ['committed', 'committed'],
  ['last', 'not committed yet'],
] as const

export function clusterScreen({ seen, commands }: Context): Screen {
  const verdict = h('p', { class: 'verdict', role: 'status' })
  const alarms = h('ul', { class: 'alarms' })
  const { element: members, body } = table('Members', COLUMNS)
  const scale = h('span')
  const legend = h('p', { class: 'note scale' }, scale, ...BARS.map(([name, text]) => h('span', {}, h('i', { class: name }), text)))
  const own = h('div')
  const rows = new Map<string, MemberRow>()
  const show = ({ report, trouble }: Seen): void => {
    setAttribute(members, 'class', trouble === null ? 'members' : 'members stale')
    if (report === null || trouble !== null) {
      setAttribute(verdict, 'data-level', 'none')
      setText(verdict, report === null ? 'Loading …' : 'Showing the last known status.')
      if (report === null) return
    } else {
      const now = quorumVerdict(report)
      const texts = alarmTexts(report)
      setAttribute(verdict, 'data-level', texts.length > 0 ? 'bad' : now.level)
      setText(verdict, summaryOf(now, texts))
      if (alarms.children.length !== texts.length || alarms.textContent !== texts.join(''))
        alarms.replaceChildren(...texts.map((text) => h('li', {}, text)))
    }
    const positions = logScale(report)
    for (const id of rows.keys()) if (!report.members.some((member) => member.id === id)) rows.delete(id)
    const shown = report.members.map((member) => {
      const row = rows.get(member.id) ?? new MemberRow()
      rows.set(member.id, row)
      row.show(member, report, positions)
      return row.element
    })
    setChildren(body, shown)
    setText(scale, `The bars show entries ${formatCount(positions.from)} to ${formatCount(positions.to)} of the log:`)
    const held = h('div', {}, ...ownFacts(report))
    // Replace the member's statistics only when they change, so that a text selection survives.
    if (held.textContent !== own.textContent) own.replaceChildren(held)
  }
  seen.watch(show)
  const same = h('section', {}, h('h2', {}, 'Equivalent commands'), commandLine(commands.status()), commandLine(commands.alarms()))
  return { element: h('div', {}, h('h1', {}, 'Cluster'), verdict, alarms, members, legend, own, same) }
}

class MemberRow {
  readonly element: HTMLElement
  readonly #name = h('strong')
  readonly #here = h('span', { class: 'tag' }, 'this page')
  readonly #role = h('span', { class: 'role' })
  readonly #term = h('span')
  readonly #health = h('span', { class: 'health' })
  readonly #applied = h('i', { class: 'applied' })
  readonly #committed = h('i', { class: 'committed' })
  readonly #last = h('i', { class: 'last' })
  readonly #positions = h('span', { class: 'positions' })
  readonly #lag = h('span')
  readonly #version = h('span')
  readonly #clients = h('a', { rel: 'noreferrer' })

  constructor() {
    const bar = h('span', { class: 'bar', 'aria-hidden': 'true' }, this.#last, this.#committed, this.#applied)
    const cells = [
      h('span', {}, this.#name, ' ', this.#here),
      this.#role,
      this.#term,
      this.#health,
      h('span', { class: 'log' }, bar, this.#positions),
      this.#lag,
      this.#version,
      this.#clients,
    ]
    this.element = tableRow(COLUMNS, cells)
  }

  show(member: MemberReport, report: ClusterReport, scale: LogScale): void {
    const { status, clientAddress } = member
    const health = healthOf(member, report)
    const lag = lagOf(member, report)
    const leads = status?.role === 'leader'
    setText(this.#name, member.name)
    this.#here.hidden = member.id !== report.askedId
    setText(this.#role, leads ? '★ leader' : roleOf(member))
    setAttribute(this.element, 'class', leads ? 'leads' : '')
    setText(this.#term, status === null ? '' : formatCount(status.term))
    setText(this.#health, health.text)
    setAttribute(this.#health, 'data-level', health.level)
    const { appliedIndex = 0, commitIndex = 0, lastIndex = 0 } = status ?? {}
    this.#applied.style.width = `${placeOn(scale, appliedIndex)}%`
    this.#committed.style.width = `${placeOn(scale, commitIndex)}%`
    this.#last.style.width = `${placeOn(scale, lastIndex)}%`
    setText(this.#positions, status === null ? 'unknown' : positionsText(appliedIndex, commitIndex, lastIndex))
    setText(this.#lag, lag === null ? '' : formatCount(lag))
    setText(this.#version, status?.version ?? '')
    // A member that responds has announced its address, if it has one. An application's members usually have only peer ports.
    setText(this.#clients, clientAddress || (status === null ? 'unknown' : 'none'))
    setAttribute(this.#clients, 'href', clientAddress === '' ? false : consoleAt(clientAddress))
  }
}

function positionsText(applied: number, committed: number, last: number): string {
  if (applied === last) return `${formatCount(last)}, all applied`
  return `applied ${formatCount(applied)}, committed ${formatCount(committed)}, last ${formatCount(last)}`
}

function ownFacts(report: ClusterReport): readonly HTMLElement[] {
  const responder = report.members.find(({ id }) => id === report.askedId)
  if (responder === undefined || responder.status === null) return []
  const { keys, dataBytes, revision, logBytes, snapshotIndex, sessions } = responder.status
  const pairs = [
    ['Keys', formatCount(keys)],
    ['Keys and values', formatBytes(dataBytes)],
    ['Revision', formatCount(revision)],
    ['Log on disk', formatBytes(logBytes)],
    ['Snapshot at entry', snapshotIndex === 0 ? 'none yet' : formatCount(snapshotIndex)],
    ['Client sessions', formatCount(sessions)],
    ['Member id', report.askedId],
    ['Cluster id', report.clusterId],
  ] as const
  return [h('h2', {}, `What ${responder.name} holds`), facts(pairs)]
}
