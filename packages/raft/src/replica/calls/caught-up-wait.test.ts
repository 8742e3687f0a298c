import { expect, it } from 'vitest'
import { TestReplicas } from '../replicas.test-support.js'

/** Five members, of which the leader and one follower are cut off. The leader has just stepped down, and the follower has not noticed. */
async function withDeposedLeader() {
  const cluster = await TestReplicas.open(5)
  const leader = await cluster.leader()
  const [follower, ...rest] = cluster.members.filter((member) => member !== leader)
  if (follower === undefined) throw new Error('a cluster of five has a follower')
  cluster.network.partition(
    [leader.id, follower.id],
    rest.map(({ id }) => id),
  )
  await cluster.until(() => leader.replica.role !== 'leader')
  expect(follower.replica.leaderId).toBe(leader.id)
  return { cluster, follower }
}

it('pauses before it asks a leader again that has stepped down, and catches up with the next one', async () => {
  const { cluster, follower } = await withDeposedLeader()
  let sent = 0
  cluster.network.addFilter(({ from }) => {
    if (from === follower.id) sent += 1
    return true
  })
  // Two callers that begin at different times could wake each other.
  const first = follower.replica.waitFor('caught-up')
  await cluster.clock.advanceAsync(10)
  const second = follower.replica.waitFor('caught-up')
  await cluster.clock.advanceAsync(140)
  expect(sent).toBeLessThan(15)
  cluster.network.heal()
  await cluster.run(Promise.all([first, second]))
})

it('ends at its deadline during such a pause', async () => {
  const { cluster, follower } = await withDeposedLeader()
  const startMs = cluster.clock.now()
  await expect(cluster.run(follower.replica.waitFor('caught-up', { timeoutMs: 10 }))).rejects.toMatchObject({ code: 'DEADLINE' })
  // The pause would take 25 ms, and deadlines are rounded up to 8 ms.
  expect(cluster.clock.now() - startMs).toBeLessThan(20)
})
