import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { asIndex, asMemberId } from '../base/types.js'
import { Reads } from './reads.js'

type LeaderStep =
  | { readonly kind: 'add' }
  | { readonly kind: 'commit'; readonly by: number }
  | { readonly kind: 'start' }
  | { readonly kind: 'confirm'; readonly round: number }

const leaderSteps: fc.Arbitrary<LeaderStep[]> = fc.array(
  fc.oneof(
    fc.record({ kind: fc.constant('add' as const) }),
    fc.record({ kind: fc.constant('commit' as const), by: fc.nat(3) }),
    fc.record({ kind: fc.constant('start' as const) }),
    fc.record({ kind: fc.constant('confirm' as const), round: fc.nat(12) }),
  ),
  { maxLength: 60 },
)

type FollowerStep =
  | { readonly kind: 'add' }
  | { readonly kind: 'ask'; readonly afterMs: number }
  | { readonly kind: 'answer'; readonly pick: number }
  | { readonly kind: 'leaderGone' }

const followerSteps: fc.Arbitrary<FollowerStep[]> = fc.array(
  fc.oneof(
    { weight: 4, arbitrary: fc.record({ kind: fc.constant('add' as const) }) },
    { weight: 4, arbitrary: fc.record({ kind: fc.constant('ask' as const), afterMs: fc.nat(150) }) },
    { weight: 4, arbitrary: fc.record({ kind: fc.constant('answer' as const), pick: fc.nat(9) }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('leaderGone' as const) }) },
  ),
  { maxLength: 60 },
)

describe('reads on a leader', () => {
  it('each read on a leader completes once, with the index of a round that began after it arrived', async () => {
    await fc.assert(
      fc.property(leaderSteps, (steps) => {
        const reads = new Reads(0)
        let commit = 1
        let refs = 0
        const arrived = new Map<number, { readonly commit: number; readonly round: number }>()
        for (const step of steps) {
          if (step.kind === 'add') {
            arrived.set(++refs, { commit, round: reads.currentRound })
            reads.add({ kind: 'local', ref: refs })
          } else if (step.kind === 'commit') commit += step.by
          else if (step.kind === 'start' && reads.hasWaiting && !reads.hasActiveRound) reads.startRound(asIndex(commit))
          else if (step.kind === 'confirm') {
            const round = Math.min(step.round, reads.currentRound)
            const confirmed = reads.confirm(round)
            for (const origin of confirmed?.origins ?? []) {
              const read = origin.kind === 'local' ? arrived.get(origin.ref) : undefined
              expect(read, 'answered once').toBeDefined()
              expect(confirmed?.index).toBeGreaterThanOrEqual(read?.commit ?? Infinity)
              expect(round, 'confirmed by a round that began later').toBeGreaterThan(read?.round ?? Infinity)
              if (origin.kind === 'local') arrived.delete(origin.ref)
            }
          }
          expect(reads.pending).toBe(arrived.size)
        }
        expect(reads.clear()).toHaveLength(arrived.size)
        expect(reads.pending).toBe(0)
      }),
      { numRuns: 500 },
    )
  })

  it('confirmed reads keep their order and their origin', () => {
    const reads = new Reads(0)
    reads.add({ kind: 'local', ref: 1 })
    reads.add({ kind: 'remote', from: asMemberId(2), request: 7 })
    reads.startRound(asIndex(5))
    expect(reads.confirm(0)).toBeNull()
    expect(reads.confirm(1)).toMatchObject({ index: 5, origins: [{ ref: 1 }, { from: 2, request: 7 }] })
    expect(reads.confirm(1)).toBeNull()
  })
})

describe('reads on a follower', () => {
  it('each read on a follower completes once, and never through a request that was sent before it arrived', async () => {
    await fc.assert(
      fc.property(followerSteps, (steps) => {
        const reads = new Reads(1000)
        const retryAfterMs = 100
        let nowMs = 0
        let refs = 0
        const open = new Set<number>()
        /** Every request sent, with the number of reads that had arrived by then. */
        const asked: { readonly request: number; readonly arrived: number }[] = []
        for (const step of steps) {
          if (step.kind === 'add') {
            open.add(++refs)
            reads.addForwarded(refs)
          } else if (step.kind === 'ask') {
            nowMs += step.afterMs
            const request = reads.nextRequest(nowMs, retryAfterMs)
            if (request !== null) {
              expect(asked.every((earlier) => earlier.request < request)).toBe(true)
              asked.push({ request, arrived: refs })
            }
            expect(reads.retryAtMs(retryAfterMs), 'a request is retried later, not at once').toBeGreaterThan(nowMs)
          } else if (step.kind === 'answer') {
            const readRequest = asked[step.pick]
            const answered = readRequest === undefined ? null : reads.answered(readRequest.request)
            for (const ref of answered?.refs ?? []) {
              expect(ref).toBeLessThanOrEqual(readRequest?.arrived ?? 0)
              expect(open.delete(ref), 'answered once').toBe(true)
            }
          } else {
            const refused = reads.clearForwarded()
            expect([...refused].sort((a, b) => a - b)).toEqual([...open])
            open.clear()
          }
          expect(reads.pending).toBe(open.size)
        }
      }),
      { numRuns: 500 },
    )
  })

  it('reads on a follower complete even if every response takes longer than the retry interval', () => {
    const reads = new Reads(1)
    reads.addForwarded(1)
    const first = reads.nextRequest(0, 100) ?? 0
    reads.addForwarded(2)
    const second = reads.nextRequest(100, 100) ?? 0
    const third = reads.nextRequest(200, 100) ?? 0
    expect(reads.answered(first)).toEqual({ refs: [1], sentMs: 0 })
    expect(reads.answered(second)).toEqual({ refs: [2], sentMs: 100 })
    expect(reads.answered(third), 'no read waits for it').toBeNull()
    expect(reads.retryAtMs(100)).toBe(Infinity)
  })

  // With a rounding error, the core's timer could fire forever at this deadline without ever retrying.
  it('a ReadIndex request is retried exactly at retryAtMs', () => {
    const retryAfterMs = 300
    for (let sentMs = 0; sentMs < 1000; sentMs += 0.0826811891052) {
      const reads = new Reads(1)
      reads.addForwarded(1)
      reads.nextRequest(sentMs, retryAfterMs)
      expect(reads.nextRequest(reads.retryAtMs(retryAfterMs), retryAfterMs), `asked at ${sentMs}`).not.toBeNull()
    }
  })
})
