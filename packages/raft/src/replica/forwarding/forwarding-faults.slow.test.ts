import type { BalsaError } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { TestReplicas } from '../replicas.test-support.js'
import { bytesOf } from '../word-list.test-support.js'

async function run(seed: number) {
  const options = {
    forwarding: true,
    gatherMs: 1,
    limits: { maxPendingProposals: 16 },
    snapshots: { maxLogBytes: 600, trailingEntries: 2 },
  }
  const cluster = await TestReplicas.open(3, options, { seed, diskMs: 2 })
  const { network, clock } = cluster
  const random = cluster.random.fork()
  const anyMember = () => cluster.member(1 + Math.floor(random.next() * 3))
  await cluster.leader()
  network.conditions = { ...network.conditions, dropRate: 0.1, duplicateRate: 0.3, maxDelayMs: 60, ordered: false }
  const outcomes: Promise<number | BalsaError>[] = []
  for (let step = 0; step < 500; step++) {
    const proposed = anyMember().replica.propose(bytesOf(`w${step}`))
    outcomes.push(proposed.then(({ result }) => result).catch((error: BalsaError) => error))
    await clock.advanceAsync(random.next() * 60)
    const [fault, victim] = [random.next(), anyMember()]
    if (fault < 0.01) {
      await cluster.crash(victim)
      await cluster.restart(victim)
    } else if (fault < 0.02) network.isolate(victim.id)
    else if (fault < 0.04) network.cut(victim.id, anyMember().id)
    else if (fault < 0.07) victim.replica.transferLeadership().catch(() => undefined)
    else if (fault < 0.12) network.heal()
  }
  network.heal()
  network.conditions = { ...network.conditions, dropRate: 0 }
  const ended = await cluster.run(Promise.all(outcomes))
  await clock.advanceAsync(2000)
  const { replica, machine } = await cluster.leader()
  await cluster.run(replica.waitFor('caught-up'))
  return { ended, words: machine.words }
}

describe('forwarding under loss, duplication, reordering, restarts and snapshots', () => {
  it.each(Array.from({ length: 8 }, (_, at) => at + 1))('reports exact outcomes for forwarded commands, seed %i.', async (seed) => {
    const { ended, words } = await run(seed)
    const replay = `npx vitest run forwarding-faults -t 'seed ${seed}\\.'`
    const wrong = ended.filter((outcome, step) =>
      typeof outcome === 'number' ? words[outcome - 1] !== `w${step}` : outcome.family !== 'unknown' && words.includes(`w${step}`),
    )
    expect(wrong, replay).toEqual([])
    expect(new Set(words).size, replay).toBe(words.length)
    expect(ended.filter((outcome) => typeof outcome === 'number').length, replay).toBeGreaterThan(50)
  })
})
