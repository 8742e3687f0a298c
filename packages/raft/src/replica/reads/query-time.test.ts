/** Tests expensive queries on whole replicas. Each query advances the clock by one millisecond. */
import type { BalsaError } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { QUERY_SLICE_MS } from './query-time.js'
import type { ReadOptions } from './read-options.js'
import { TestReplicas } from '../replicas.test-support.js'
import { bytesOf } from '../word-list.test-support.js'

const READS = 10 * QUERY_SLICE_MS
const STALE = { consistency: 'stale' } as const

async function costly(options: Parameters<typeof TestReplicas.open>[1] = {}) {
  const cluster = await TestReplicas.open(3, options)
  const { replica, machine } = await cluster.leader()
  await cluster.run(replica.propose(bytesOf('first')))
  const { clock } = cluster
  const [now, step, query] = [clock.now.bind(clock), clock.step.bind(clock), machine.query.bind(machine)]
  let queries = 0
  clock.now = () => now() + queries
  machine.query = (asked) => {
    queries += 1
    return query(asked)
  }
  const outcomes: (number | string)[] = []
  const read = (reads: number, how: ReadOptions = {}): void => {
    for (let at = 0; at < reads; at++) {
      replica.read('length', how).then(
        (length) => outcomes.push(Number(length)),
        (error: BalsaError) => outcomes.push(error.code),
      )
    }
  }
  /** Runs until `reads` reads have finished. Returns the most queries in one event-loop iteration, including the current one. */
  const turnsUntil = async (reads: number): Promise<number> => {
    let [peak, before] = [0, 0]
    do {
      await new Promise((resolve) => setImmediate(resolve))
      peak = Math.max(peak, queries - before)
      before = queries
      expect(now()).toBeLessThan(60_000)
    } while (outcomes.length < reads && step())
    return peak
  }
  return { cluster, replica, machine, outcomes, read, turnsUntil }
}

describe('reads whose queries exceed a time slice', () => {
  it.each(['linearizable', 'stale'] as const)('spreads expensive %s reads over several event-loop iterations', async (consistency) => {
    const { replica, outcomes, read, turnsUntil } = await costly()
    read(READS, { consistency })
    expect(await turnsUntil(READS)).toBe(QUERY_SLICE_MS)
    expect([outcomes, replica.pendingReads]).toEqual([Array.from({ length: READS }, () => 1), 0])
  })

  it('a stale read does not wait behind queued linearizable reads', async () => {
    const { machine, outcomes, read, turnsUntil } = await costly()
    read(READS)
    await turnsUntil(1)
    machine.words.push('seen from now on')
    read(1, STALE)
    await turnsUntil(QUERY_SLICE_MS + 1)
    expect(outcomes.slice(QUERY_SLICE_MS)).toEqual([2])
  })

  it('queued linearizable reads wait for the batch that is being applied, but stale reads do not', async () => {
    const { cluster, replica, machine, outcomes, read, turnsUntil } = await costly()
    let open = (): void => undefined
    machine.gate = new Promise((resolve) => (open = resolve))
    void replica.propose(bytesOf('second'))
    await cluster.until(() => machine.batches.length === 2)
    read(READS)
    read(READS, STALE)
    await turnsUntil(READS)
    await cluster.clock.advanceAsync(20)
    expect(outcomes).toHaveLength(READS)
    open()
    await turnsUntil(2 * READS)
    expect(outcomes.slice(READS - 1, READS + 1)).toEqual([1, 2])
  })

  it('queued stale reads count toward maxPendingReads and can be aborted', async () => {
    const { outcomes, read, turnsUntil } = await costly({ limits: { maxPendingReads: 2 } })
    const caller = new AbortController()
    read(QUERY_SLICE_MS + 1, STALE)
    read(2, { ...STALE, signal: caller.signal })
    caller.abort()
    await turnsUntil(QUERY_SLICE_MS + 3)
    expect(outcomes.filter((outcome) => outcome !== 1).toSorted((a, b) => String(a).localeCompare(String(b)))).toEqual([
      'ABORTED',
      'OVERLOADED',
    ])
  })

  it.each([
    [undefined, 1],
    [0, 'STOPPED'],
  ])('queued reads finish on close unless its timeout is 0 (timeoutMs: %s)', async (timeoutMs, last) => {
    const { cluster, replica, outcomes, read } = await costly()
    read(READS, STALE)
    const startMs = cluster.clock.now()
    await cluster.run(replica.close(timeoutMs === undefined ? {} : { timeoutMs }))
    expect([outcomes.length, outcomes.at(-1)]).toEqual([READS, last])
    expect(cluster.clock.now() - startMs).toBeLessThan(2 * READS)
  })
})
