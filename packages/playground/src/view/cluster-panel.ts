/** The diagram with its legend. */
import { type ComponentChild, h } from 'preact'
import { SCENARIOS } from '../lessons/scenarios.js'
import type { Scenario } from '../lessons/script.js'
import type { Props } from './controller.js'
import { Diagram, messageIcon } from './diagram.js'
import { hint, panel } from './elements.js'

const LEGEND = [
  ['vote', null, 'vote'],
  ['append', null, 'append'],
  ['snapshot', null, 'snapshot'],
  ['append', 'yes', 'reply'],
  ['heartbeat', null, 'heartbeat'],
] as const

function settingsOf({ core }: Scenario): string {
  const settings = [
    core.preVote === false && 'no pre-vote',
    core.checkQuorum === false && 'no check-quorum',
    core.electionTimeoutMs !== undefined && 'slow timers',
    core.maxEntriesPerMessage === 1 && 'one entry per message',
  ].filter((setting) => setting !== false)
  return settings.length === 0 ? '' : `Settings: ${settings.join(', ')}`
}

const adviceFor = (corrupt: readonly number[]): string =>
  `The log is corrupt on ${corrupt.map((id) => `m${id}`).join(', ')}, so no majority is healthy. A member that gets no intact copy ` +
  'stops, because going on could lose committed writes. To continue, go back to before the damage, or start a new cluster.'

export function ClusterPanel(props: Props): ComponentChild {
  const outside = props.frame.members.find(({ state }) => state === 'notAdded')
  return panel(
    'cluster',
    'Cluster',
    hint(settingsOf(SCENARIOS[props.frame.link.scenario]) || 'Each ring is an election timer'),
    props.frame.beyondRepair.length > 0 && h('p', { class: 'advice', role: 'status' }, adviceFor(props.frame.beyondRepair)),
    outside !== undefined && h('p', { class: 'advice', role: 'status' }, `Adding m${outside.id} has failed. Add member tries it again.`),
    h(Diagram, props),
    h(
      'ul',
      { class: 'legend' },
      LEGEND.map(([kind, reply, label]) => h('li', null, messageIcon({ kind, reply }), label)),
    ),
  )
}
