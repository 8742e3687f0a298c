/** The metrics of a host: those of its member of the list of groups, and those of each group. */
import { joinMetrics } from '@balsa/host/internal'
import type { GroupHost } from '@balsa/raft/internal'
import type { NodeReplica } from '../replica/node-replica-type.js'

export function hostMetrics<Result, Query, Answer>(
  groups: GroupHost<NodeReplica<Result, Query, Answer>>,
  list: Pick<NodeReplica, 'metrics'>,
): string {
  return joinMetrics('group', [[null, list.metrics()], ...[...groups.opened()].map(([name, one]) => [name, one.metrics()] as const)])
}
