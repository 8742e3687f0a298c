import { BalsaError, type ErrorCode } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { ManualClock } from '../../testing/memory/manual-clock.js'
import { SeededRandom } from '../../testing/memory/seeded-random.js'
import { decodeSessionCommand, EXACTLY_ONCE_TAG as tag } from './session-format.js'
import { asIndex, asTerm } from '../../base/types.js'
import { forwardingCluster } from '../forwarding/forwarding.test-support.js'
import { LeaderWait } from '../calls/leader-wait.js'
import { retryCall } from '../calls/retry.js'
import { SessionProposer } from './session-proposer.js'
import { bytesOf } from '../word-list.test-support.js'

describe('exactlyOnce', () => {
  it('exactlyOnce retries an unknown outcome on the next leader, and returns the original result', async () => {
    const { cluster, leader, origin, propose, drop } = await forwardingCluster({ exactlyOnce: true })
    const restore = drop('forwardResponse')
    const result = propose('a')
    await cluster.until(() => origin.machine.words.length === 1)
    await cluster.crash(leader)
    restore()
    expect([await cluster.run(result), origin.machine.words]).toEqual([1, ['a']])
  })

  it('at the deadline, a sent command has an unknown outcome and an unsent one is refused', async () => {
    const { cluster, origin, propose } = await forwardingCluster({ exactlyOnce: true })
    const sent = propose('a', { timeoutMs: 2000 })
    cluster.network.isolate(origin.id)
    expect([await cluster.run(sent), await cluster.run(propose('b', { timeoutMs: 200 }))]).toEqual(['OUTCOME_UNKNOWN', 'DEADLINE'])
    const read = retryCall(cluster.clock, { timeoutMs: 200 }, (options) => origin.replica.readIndex(options))
    await expect(cluster.run(read)).rejects.toThrow(/deadline passed while retrying: no leader/)
  })

  it('exactlyOnce opens data written without it, and stops a member that has not enabled it', async () => {
    const { cluster, leader, origin, propose } = await forwardingCluster()
    await expect(leader.replica.propose(tag)).rejects.toMatchObject({ code: 'INVALID' })
    await cluster.run(propose('snapshotted').then(() => origin.replica.takeSnapshot()))
    await cluster.run(propose('logged'))
    for (const member of cluster.members) {
      await cluster.crash(member)
      await cluster.restart(member, { exactlyOnce: member !== leader })
    }
    expect(await cluster.run(propose('new'))).toBe(3)
    expect(await cluster.run(leader.replica.closed)).toMatchObject({ code: 'CONFIG' })
    await cluster.run(origin.replica.takeSnapshot())
    await cluster.crash(origin)
    await expect(cluster.restart(origin)).rejects.toThrow(/uses exactlyOnce/)
  })

  it.each<[ErrorCode, string]>([
    ['NO_LEADER', 'applied'],
    ['LEADERSHIP_LOST', 'OUTCOME_UNKNOWN'],
  ])('after its session is evicted, retries a command only if it cannot have been applied (first error: %s)', async (code, expected) => {
    const clock = new ManualClock()
    const place = { index: asIndex(9), term: asTerm(1) }
    let attempts = 0
    const proposer = new SessionProposer<string>({
      clock,
      random: new SeededRandom(1),
      tag,
      maxPending: 1,
      leader: new LeaderWait(clock, { waitFor: () => Promise.resolve() }),
      propose: async (bytes) => {
        if (attempts++ === 0) throw new BalsaError(code, 'first attempt')
        return { ...place, result: decodeSessionCommand(tag, bytes)?.sinceIndex === 9 ? { ...place, result: 'applied' } : 'forgotten' }
      },
    })
    expect(
      await clock.settled(
        proposer.propose(bytesOf('a'), {}).then(
          ({ result }) => result,
          (error: BalsaError) => error.code,
        ),
      ),
    ).toBe(expected)
  })

  it('counts the time of the first attempt toward the deadline, and then frees its place', async () => {
    const clock = new ManualClock()
    const place = { index: asIndex(9), term: asTerm(1) }
    const deadlines: (number | undefined)[] = []
    const proposer = new SessionProposer<string>({
      clock,
      random: new SeededRandom(1),
      tag,
      maxPending: 1,
      leader: new LeaderWait(clock, { waitFor: () => Promise.resolve() }),
      propose: async (_, { untilMs }) => {
        if (deadlines.push(untilMs) > 1) return { ...place, result: { ...place, result: 'applied' } }
        await new Promise<void>((resolve) => clock.setTimer(400, resolve))
        throw new BalsaError('LEADERSHIP_LOST', 'first attempt')
      },
    })
    const startMs = clock.now()
    for (const word of ['a', 'b', 'c']) await clock.settled(proposer.propose(bytesOf(word), { timeoutMs: 1000 }))
    expect(deadlines).toEqual([undefined, startMs + 1000, undefined, undefined])
  })
})
