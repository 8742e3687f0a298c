/** Helpers that both demos use: finding the leader, waiting for members, and judging the result. */
import type { Journal } from '../../tests/support/journal.mjs'
import { until, type LocalCluster, type LocalMember } from '../../tests/support/local-cluster.mjs'

export const currentLeader = (cluster: LocalCluster) => until(() => cluster.leader(), { what: 'a leader' })

/** Waits until the member has applied the leader's current commit index. */
export async function caughtUp(cluster: LocalCluster, member: LocalMember) {
  const leader = await currentLeader(cluster)
  const target = (await cluster.status(leader))?.commitIndex ?? 0
  await until(async () => ((await cluster.status(member))?.appliedIndex ?? -1) >= target, { what: `${member.name} to catch up` })
}

/** Waits until all members have the same applied index. */
export async function agreement(cluster: LocalCluster) {
  await until(
    async () => {
      const indexes = await Promise.all(cluster.members.map(async (member) => (await cluster.status(member))?.appliedIndex))
      return indexes.every((index) => index !== undefined && index === indexes[0])
    },
    { what: 'all members to apply the whole log' },
  )
}

/** Whether all members report the same state hash. */
export async function sameState(cluster: LocalCluster) {
  const hashes = await Promise.all(cluster.members.map(async (member) => (await cluster.status(member))?.stateHash))
  return hashes.every((hash) => typeof hash === 'string' && hash === hashes[0])
}

/** Whether some writes were acknowledged, and none was lost, duplicated, reordered or invented. */
export const isProven = ({ lost, duplicated, disordered, foreign, acknowledged }: Awaited<ReturnType<Journal['verify']>>) =>
  lost === 0 && duplicated === 0 && disordered === 0 && foreign === 0 && acknowledged > 0
