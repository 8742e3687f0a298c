import type { BalsaError } from '@balsa/util/internal'
import { beforeEach, describe, expect, it } from 'vitest'
import { ManualClock } from '../../testing/memory/manual-clock.js'
import { asIndex, asMemberId, asTerm } from '../../base/types.js'
import { CallGuards } from './calls.js'
import { ProposalTable, refusalError } from './proposals.js'

const addresses = (id: number | null) => ({ address: id === 2 ? 'client-2' : '' })
const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'resolved',
    (error: BalsaError) => `${error.code}/${error.family}`,
  )

describe('proposal table', () => {
  let clock: ManualClock
  let table: ProposalTable<string>

  beforeEach(() => {
    clock = new ManualClock()
    table = new ProposalTable({ maxCommandBytes: 8, maxPendingProposals: 3 }, new CallGuards(clock))
  })

  const add = (options = {}) => table.add(new Uint8Array(1), options)
  /** Takes the queued proposals, and accepts them at consecutive indexes from `index`. */
  const accept = (index: number, term = 1): void => {
    const outcomes = table.take().map(({ ref }, position) => ({ ref, index: asIndex(index + position), term: asTerm(term) }))
    table.outcomes(outcomes, asTerm(term), addresses)
  }

  it('does not append a forwarded command in a later term', () => {
    const outcomes: unknown[] = []
    table.addForwarded(Uint8Array.of(1), { origin: asMemberId(2), term: asTerm(1), decided: (outcome) => outcomes.push(outcome) })
    table.refuseOtherTerms(asTerm(1))
    expect([outcomes, table.pending]).toEqual([[], 1])
    table.refuseOtherTerms(asTerm(3))
    expect([outcomes, table.pending]).toMatchObject([[{ code: 'NO_LEADER' }], 0])
  })

  it('resolves each proposal with its own result', async () => {
    const calls = [add(), add()]
    accept(5)
    table.settle(asIndex(5), asTerm(1), 'five')
    table.settle(asIndex(6), asTerm(1), 'six')
    expect(await Promise.all(calls)).toEqual([
      { index: 5, term: 1, result: 'five' },
      { index: 6, term: 1, result: 'six' },
    ])
    expect(table.pending).toBe(0)
  })

  it.each(['text', [1, 2], new Uint16Array(2), new ArrayBuffer(2), {}, null, undefined])(
    'refuses the command %o, which is not a Uint8Array',
    async (command) => {
      expect(await codeOf(table.add(command as Uint8Array, {}))).toBe('INVALID/refused')
      expect(table.pending).toBe(0)
    },
  )

  it('returns all queued proposals at once, with unique reference numbers', () => {
    const calls = [add(), add()]
    const first = table.take()
    expect(first.map(({ ref }) => ref)).toEqual([1, 2])
    calls.push(add())
    expect(table.take().map(({ ref }) => ref)).toEqual([3])
    for (const call of calls) void codeOf(call)
    table.stop()
  })

  it('rejects with SUPERSEDED when an entry of another term commits at the index', async () => {
    const call = add()
    accept(5, 1)
    table.settle(asIndex(5), asTerm(2), 'other')
    expect(await codeOf(call)).toBe('SUPERSEDED/refused')
  })

  it('rejects with SUPERSEDED when the same leader reuses the index in a later term', async () => {
    const early = add()
    accept(5, 1)
    const late = add()
    accept(5, 3)
    expect(await codeOf(early)).toBe('SUPERSEDED/refused')
    table.settle(asIndex(5), asTerm(3), 'late')
    expect(await late).toMatchObject({ result: 'late' })
  })

  it('rejects uncommitted proposals with LEADERSHIP_LOST when leadership ends', async () => {
    const calls = [add(), add(), add()]
    accept(5)
    table.leadershipEnded(null, asIndex(5))
    table.settle(asIndex(5), asTerm(1), 'committed')
    expect(await Promise.all(calls.map(codeOf))).toEqual(['resolved', 'LEADERSHIP_LOST/unknown', 'LEADERSHIP_LOST/unknown'])
  })

  it("keeps only the new term's proposals when leadership is lost and regained within one iteration", async () => {
    const old = add()
    accept(5, 1)
    const recent = add()
    accept(6, 2)
    table.leadershipEnded(asTerm(2), asIndex(4))
    expect(await codeOf(old)).toBe('LEADERSHIP_LOST/unknown')
    table.settle(asIndex(6), asTerm(2), 'young')
    expect(await codeOf(recent)).toBe('resolved')
  })

  it('reports an unknown outcome for proposals that an installed snapshot covers', async () => {
    const calls = [add(), add()]
    accept(5)
    table.replacedBySnapshot(asIndex(5))
    expect(await codeOf(calls[0] ?? add())).toBe('OUTCOME_UNKNOWN/unknown')
    expect(table.pending).toBe(1)
    table.stop()
    expect(await codeOf(calls[1] ?? add())).toBe('OUTCOME_UNKNOWN/unknown')
  })

  it('refuses a proposal that is aborted while queued, and never passes it to the core', async () => {
    const controller = new AbortController()
    const call = add({ signal: controller.signal })
    controller.abort()
    expect(await codeOf(call)).toBe('ABORTED/refused')
    expect(table.take()).toEqual([])
    expect(table.pending).toBe(0)
  })

  it('reports an unknown outcome when the deadline passes after the core has accepted the proposal', async () => {
    const call = add({ timeoutMs: 10 })
    accept(5)
    clock.advance(20)
    expect(await codeOf(call)).toBe('OUTCOME_UNKNOWN/unknown')
    expect(table.hasAccepted).toBe(false)
    table.settle(asIndex(5), asTerm(1), 'nobody waits')
  })

  it('handles an abort between taking a proposal and receiving its outcome', async () => {
    const controller = new AbortController()
    const call = add({ signal: controller.signal })
    const [proposal] = table.take()
    controller.abort()
    expect(await codeOf(call)).toBe('OUTCOME_UNKNOWN/unknown')
    table.outcomes([{ ref: proposal?.ref ?? 0, index: asIndex(5), term: asTerm(1) }], asTerm(1), addresses)
    expect(table.pending).toBe(0)
  })

  it('refuses an oversized command, and too many pending proposals', async () => {
    expect(await codeOf(table.add(new Uint8Array(9), {}))).toBe('TOO_LARGE/refused')
    const waiting = [add(), add(), add()].map(codeOf)
    expect(await codeOf(add())).toBe('OVERLOADED/refused')
    table.stop()
    expect(await Promise.all(waiting)).toEqual(['STOPPED/refused', 'STOPPED/refused', 'STOPPED/refused'])
  })

  it('NOT_LEADER names the leader and its client address', async () => {
    const call = add()
    const [proposal] = table.take()
    table.outcomes([{ ref: proposal?.ref ?? 0, refused: 'NOT_LEADER', leaderId: asMemberId(2) }], asTerm(1), addresses)
    await expect(call).rejects.toMatchObject({ code: 'NOT_LEADER', leaderId: 2, leaderAddress: 'client-2' })
  })

  it('resolves addStart without waiting for the commit, also on a follower', async () => {
    const started = table.addStart(new Uint8Array(1))
    accept(7, 4)
    expect(await started).toEqual({ index: 7, term: 4, isLeader: true })
    expect(table.pending).toBe(0)
    const refused = table.addStart(new Uint8Array(1))
    table.outcomes([{ ref: table.take()[0]?.ref ?? 0, refused: 'NOT_LEADER', leaderId: asMemberId(2) }], asTerm(4), addresses)
    expect(await refused).toEqual({ index: 0, term: 4, isLeader: false })
  })

  it('accepts only one outcome per proposal', () => {
    void codeOf(add())
    void codeOf(add())
    const [first] = table.take()
    const outcome = { ref: first?.ref ?? 0, index: asIndex(1), term: asTerm(1) }
    table.outcomes([outcome], asTerm(1), addresses)
    expect(() => table.outcomes([outcome], asTerm(1), addresses)).toThrow(/has one outcome/)
    expect(() => table.outcomes([{ ...outcome, ref: 99 }], asTerm(1), addresses)).toThrow(/only for submitted/)
  })
})

it('reports NO_LEADER instead of NOT_LEADER when no leader is known', () => {
  expect(refusalError('NOT_LEADER', null, addresses).code).toBe('NO_LEADER')
  expect(refusalError('NOT_LEADER', asMemberId(3), addresses).leaderAddress).toBeUndefined()
  for (const code of ['OVERLOADED', 'TRANSFER_IN_PROGRESS', 'TRANSFER_FAILED', 'INVALID'] as const) {
    expect(refusalError(code, null, addresses).code).toBe(code)
  }
})
