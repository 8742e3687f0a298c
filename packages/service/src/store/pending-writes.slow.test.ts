import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import { holdSyncs } from 'virtual-cluster'
import { ServiceCluster } from '../service-cluster.test-support.js'
import { countedClient } from '../counted-client.test-support.js'
import { PendingWrites } from './pending-writes.js'

it.each([
  ['all', 3000],
  ['leader', 3000],
  ['follower', 3000],
  ['all', 8000],
])('adds no duplicate log entries for 1,000 puts while fsync stalls (%s, %i ms)', async (role, stallMs) => {
  const cluster = await ServiceCluster.start()
  const { client, sent } = countedClient(cluster, cluster.withRole('follower'))
  const putAll = async () => {
    const lastIndex = () => cluster.withRole('leader').replica.status().lastIndex
    const [index, bytes] = [lastIndex(), sent.bytes]
    await cluster.run(Promise.all(Array.from({ length: 1000 }, (_, at) => client.put(`key ${at}`, 'value'))))
    return { entries: lastIndex() - index, bytes: sent.bytes - bytes }
  }
  const needed = await putAll()
  cluster.clock.setTimer(stallMs, holdSyncs(...cluster.members.filter(({ replica }) => role === 'all' || replica.role === role)))
  const used = await putAll()
  expect(used.entries).toBeLessThan(1010)
  // A member times out each request after five seconds, so allow one resend per five seconds of stall.
  expect(used.bytes).toBeLessThan(1.1 * needed.bytes * Math.ceil(stallMs / 5000))
})

it("shares a proposal only among identical commands, and keeps each caller's own deadline", async () => {
  const clock = new ManualClock()
  const writes = new PendingWrites<number>(clock)
  let proposals = 0
  const propose = () => {
    const number = ++proposals
    return new Promise<number>((resolve) => clock.setTimer(500, () => resolve(number)))
  }
  const run = (byte: number, ms: number) =>
    writes.run({ session: 1, sequence: 1, firstUnanswered: 1 }, Uint8Array.of(byte), clock.now() + ms, propose).catch(({ code }) => code)
  expect(await clock.settled(Promise.all([run(1, 100), run(1, 900), run(2, 900)]))).toEqual(['OUTCOME_UNKNOWN', 1, 2])
  expect([await clock.settled(run(1, 900)), clock.pending]).toEqual([3, 0])
})
