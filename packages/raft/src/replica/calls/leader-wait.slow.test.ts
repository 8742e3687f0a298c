import type { BalsaError } from '@balsa/util/internal'
import { describe, expect, it, vi } from 'vitest'
import { TestReplicas } from '../replicas.test-support.js'
import { bytesOf } from '../word-list.test-support.js'
import type { CallOptions } from './calls.js'

/** Starts three members, and stops two. `propose` runs on the third, and resolves to `applied` or the error code. */
async function withoutQuorum() {
  const cluster = await TestReplicas.open(3, { exactlyOnce: true })
  const leader = await cluster.leader()
  const origin = cluster.member((leader.id % 3) + 1)
  const others = cluster.members.filter((member) => member !== origin)
  for (const member of others) await cluster.crash(member)
  await cluster.until(() => origin.replica.leaderId === null)
  const propose = (word: string, options: CallOptions = {}) =>
    origin.replica.propose(bytesOf(word), options).then(
      () => 'applied',
      (error: BalsaError) => error.code,
    )
  const regainQuorum = async (): Promise<void> => {
    for (const member of others) await cluster.restart(member)
  }
  return { cluster, origin, propose, regainQuorum }
}

describe('commands that wait for a leader', () => {
  it.each([5000, 20_000])('%i of them set no timers while they wait, and each is applied once afterwards', async (count) => {
    const { cluster, origin, propose, regainQuorum } = await withoutQuorum()
    const outcomes = Array.from({ length: count }, (_, at) => propose(`w${at}`))
    await cluster.clock.advanceAsync(20)
    const setTimer = vi.spyOn(cluster.clock, 'setTimer')
    await cluster.clock.advanceAsync(200)
    expect(setTimer.mock.calls.length).toBeLessThan(100)
    setTimer.mockRestore()

    await regainQuorum()
    expect(new Set(await cluster.run(Promise.all(outcomes)))).toEqual(new Set(['applied']))
    expect({ words: origin.machine.words.length, distinct: new Set(origin.machine.words).size }).toEqual({ words: count, distinct: count })
  })

  it('end at their own deadline or signal, while the others keep waiting', async () => {
    const { cluster, origin, propose, regainQuorum } = await withoutQuorum()
    const controller = new AbortController()
    const startMs = cluster.clock.now()
    const timed = propose('timed', { timeoutMs: 700 })
    const aborted = propose('aborted', { signal: controller.signal })
    const patient = propose('patient')
    expect(await cluster.run(timed)).toBe('DEADLINE')
    expect(cluster.clock.now() - startMs).toBeCloseTo(700)
    controller.abort()
    expect(await aborted).toBe('ABORTED')

    await regainQuorum()
    expect(await cluster.run(patient)).toBe('applied')
    expect(origin.machine.words).toEqual(['patient'])
  })

  it('end when the member closes, and leave no timer', async () => {
    const { cluster, propose } = await withoutQuorum()
    const outcomes = [propose('a'), propose('b', { timeoutMs: 60_000 })]
    await cluster.clock.advanceAsync(100)
    await cluster.close()
    expect(await Promise.all(outcomes)).toEqual(['STOPPED', 'STOPPED'])
    expect(cluster.clock.pending).toBe(0)
  })
})
