/** The metrics of a host: those of its member of the list of groups, those of each group, and the groups' states. */
import { NodeClock } from '@balsa/host'
import { ADD_METRICS, labelPair, type Metered, metricHeader, MetricsPage } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import type { GroupHost, GroupInfo } from '@balsa/raft/internal'
import type { NodeReplica } from '../replica/node-replica-type.js'

/** How many groups are rendered in one event-loop iteration. Heartbeats and requests are served in between. */
const GROUPS_PER_ITERATION = 20
/** These states have a series from the start. Any other gets one when a group has it. */
const STATES: readonly GroupInfo['state'][] = ['opening', 'running', 'no-majority', 'closed', 'failed', 'elsewhere']

type Groups<Result, Query, Answer> = Pick<GroupHost<NodeReplica<Result, Query, Answer>>, 'list' | 'opened'>

export async function hostMetrics<Result, Query, Answer>(groups: Groups<Result, Query, Answer>, list: object): Promise<string> {
  const clock = new NodeClock()
  const nextIteration = (): Promise<void> => new Promise((resolve) => clock.afterIteration(resolve))
  const page = new MetricsPage()
  const add = (replica: object, group: string | null): void => (replica as Metered)[ADD_METRICS](page, group)
  add(list, null)
  addStates(page, await groups.list({ stale: true, untilMs: Infinity }).catch(noneIfStopped))
  const opened = [...groups.opened()]
  for (let at = 0; at < opened.length; at += GROUPS_PER_ITERATION) {
    await nextIteration()
    for (const [name, replica] of opened.slice(at, at + GROUPS_PER_ITERATION)) add(replica, name)
    page.compact()
  }
  await nextIteration()
  return page.text()
}

function noneIfStopped(error: unknown): GroupInfo[] {
  if (error instanceof BalsaError && error.code === 'STOPPED') return []
  throw error
}

/** A group that has failed to open has no replica, so these are its only series. */
function addStates(page: MetricsPage, listed: readonly GroupInfo[]): void {
  const counts = new Map(STATES.map((state) => [state, 0]))
  for (const { state } of listed) counts.set(state, (counts.get(state) ?? 0) + 1)
  page.add(
    metricHeader('balsa_groups', 'gauge', "Groups in this host's list, by their state on this host."),
    [...counts].map(([state, count]) => `balsa_groups{${labelPair('state', state)}} ${count}`),
  )
  page.add(
    metricHeader('balsa_group_state', 'gauge', '1 for the current state of each group that has a member on this host.'),
    listed
      .filter(({ state }) => state !== 'elsewhere')
      .map(({ name, state }) => `balsa_group_state{${labelPair('group', name)},${labelPair('state', state)}} 1`),
  )
}
