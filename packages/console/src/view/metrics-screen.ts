/** The metrics screen: charts of this member's recent activity. */
import { formatCount, formatDuration, formatFigure } from '../format.js'
import { Chart, type ChartOptions, timeOf } from './chart.js'
import type { Context, Screen } from './context.js'
import { h, setText } from './dom.js'

const perSecond = (value: number): string => `${formatFigure(value)}/s`
const MEDIAN = 'median'
const SLOW = '99 %'

const CHARTS: readonly ChartOptions[] = [
  {
    title: 'Writes',
    about: 'Commands of all clients that this member has applied.',
    lines: [{ figure: 'writes', label: 'now' }],
    format: perSecond,
    minTop: 10,
    nothing: 'Waiting for a second sample.',
  },
  {
    title: 'Reads',
    about: 'Keys and ranges that clients have read from this member.',
    lines: [{ figure: 'reads', label: 'now' }],
    format: perSecond,
    minTop: 10,
    nothing: 'Waiting for a second sample.',
  },
  {
    title: 'Commit latency',
    about: 'Time from a proposal on this member to its result.',
    lines: [
      { figure: 'commitMedian', label: MEDIAN },
      { figure: 'commitSlow', label: SLOW },
    ],
    format: formatDuration,
    minTop: 0.005,
    nothing: 'No write was proposed here.',
  },
  {
    title: 'Log fsync',
    about: 'Every commit waits for an fsync on a majority of the members.',
    lines: [
      { figure: 'syncMedian', label: MEDIAN },
      { figure: 'syncSlow', label: SLOW },
    ],
    format: formatDuration,
    minTop: 0.005,
    nothing: 'Nothing was written.',
  },
  {
    title: 'Event loop delay',
    about: 'How late timers fire, in the last minute at most. Above 50 ms the process is short of CPU.',
    lines: [
      { figure: 'loopMedian', label: MEDIAN },
      { figure: 'loopSlow', label: SLOW },
    ],
    format: formatDuration,
    minTop: 0.005,
    nothing: 'Waiting for a second sample.',
  },
  {
    title: 'Entries behind',
    about: 'Entries committed but not yet applied here; on the leader, also the lag of the slowest follower.',
    lines: [
      { figure: 'unapplied', label: 'here' },
      { figure: 'followerLag', label: 'follower' },
    ],
    format: formatCount,
    minTop: 10,
    nothing: 'Waiting for a second sample.',
  },
]

const WINDOWS = [2, 10, 30]

export function metricsScreen({ samples, sampledAtMs, seen }: Context): Screen {
  const charts = CHARTS.map((options) => new Chart(options))
  const choices = WINDOWS.map((minutes) => h('option', { value: minutes }, `${minutes} minutes`))
  const choice = h('select', { 'aria-label': 'Time range', onchange: () => show() }, ...choices)
  const about = h('p', { class: 'note' })
  const events = h('ul', { class: 'events' })
  const eventsHead = h('h2', {}, 'Leader changes')
  const head = h('div', { class: 'row' }, h('h1', {}, 'Metrics'), choice)
  const element = h('div', {}, head, about, h('div', { class: 'charts' }, ...charts.map((chart) => chart.element)), eventsHead, events)
  const show = (): void => {
    if (element.hidden) return
    const toMs = sampledAtMs.current
    const fromMs = toMs - Number(choice.value) * 60_000
    for (const chart of charts) chart.show(samples.all, samples.marks, fromMs, toMs)
    const texts = samples.marks.toReversed().map(({ atMs, text }) => `${timeOf(atMs)}  ${text}`)
    const lines = texts.length > 0 ? texts : ['None since this page was opened. Each one is a dashed line in all charts.']
    if (events.textContent !== lines.join('')) events.replaceChildren(...lines.map((line) => h('li', {}, line)))
  }
  sampledAtMs.watch(show)
  seen.watch(({ report }) => {
    const name = report?.members.find(({ id }) => id === report.askedId)?.name ?? 'this member'
    setText(about, `Metrics of ${name} since this page was opened. A client port serves them for Prometheus at /metrics.`)
  })
  return { element, show }
}
