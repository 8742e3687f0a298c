import { describe, expect, it } from 'vitest'
import { asIndex, asMemberId, asTerm, EntryType } from '../../base/types.js'
import { ForwardOutbox, MAX_UNACKNOWLEDGED } from './outbox.js'
import { MILLISECONDS } from '../../core/timers.js'

function sending(count: number, payload = Uint8Array.of(1)) {
  const [leader, term] = [asMemberId(1), asTerm(2)]
  const outbox = new ForwardOutbox<string>({ leader, term, stream: 7, resendMs: 100, orphanMs: 1000 })
  const ended: string[] = []
  for (let at = 0; at < count; at++)
    outbox.add(payload, { resolve: ({ result }) => ended.push(result), reject: ({ code }) => ended.push(code) })
  return {
    outbox,
    ended,
    batches: outbox.takeMessages(0).map(({ commands }) => commands.length),
    acknowledge: (sequence: number, index: number, { applied = 0, stream = 7 } = {}) =>
      outbox.acknowledge(
        leader,
        { type: 'forwardResponse', term, stream, outcomes: [{ sequence, outcome: asIndex(index) }] },
        asIndex(applied),
      ),
    apply: (index: number, entryTerm = 2) =>
      outbox.applied({ index: asIndex(index), term: asTerm(entryTerm), type: EntryType.command, timeMs: 0, payload }, `result ${index}`),
  }
}

describe('ForwardOutbox', () => {
  it('limits the unacknowledged commands in flight, by count and by bytes', () => {
    const { outbox, batches, acknowledge } = sending(MAX_UNACKNOWLEDGED + 5)
    expect([batches, outbox.takeMessages(1)]).toEqual([[MAX_UNACKNOWLEDGED], []])
    acknowledge(1, 5)
    expect(outbox.takeMessages(2)).toMatchObject([{ floor: 2, commands: [{ sequence: MAX_UNACKNOWLEDGED + 1 }] }])
    expect(sending(3, new Uint8Array(3 * 1024 * 1024)).batches).toEqual([1, 1])
  })

  it('distinguishes equal commands by index, and ignores responses meant for an earlier process', () => {
    const { ended, acknowledge, apply } = sending(1)
    apply(5)
    apply(6)
    acknowledge(1, 5, { applied: 6, stream: 8 })
    acknowledge(1, 6, { applied: 6 })
    expect(ended).toEqual(['result 6'])
  })

  it.each([1, 3])('refuses a command of term 2 if its index holds an entry of term %i', (term) => {
    const { ended, acknowledge, apply } = sending(1)
    acknowledge(1, 5)
    apply(5, term)
    expect(ended).toEqual(['SUPERSEDED'])
  })

  it('reports an unknown outcome, never a refusal, for a command that a snapshot may contain', () => {
    const { outbox, ended, acknowledge, apply } = sending(3)
    acknowledge(1, 5)
    outbox.skipped(asIndex(9))
    acknowledge(2, 6, { applied: 9 })
    apply(10, 3)
    expect(ended).toEqual(['OUTCOME_UNKNOWN', 'OUTCOME_UNKNOWN', 'LEADERSHIP_LOST'])
  })

  it('retransmits with backoff, then gives up', () => {
    const { outbox, ended } = sending(1)
    expect([50, 100, 200, 300, 400, MILLISECONDS.forwardAcknowledgement].filter((ms) => outbox.takeMessages(ms).length > 0)).toEqual([
      100, 200, 400,
    ])
    expect([ended, outbox.deadlineMs]).toEqual([['OUTCOME_UNKNOWN'], Infinity])
  })
})
