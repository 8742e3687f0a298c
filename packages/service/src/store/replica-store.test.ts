import type { MemberStatus } from '@balsa/kv'
import {
  type CommandResult,
  keyFromString,
  type KvAnswer,
  KvStateMachine,
  PLAIN_RANGE,
  type RangeQuery,
  type WriteCommand,
} from '@balsa/machine/internal'
import { asIndex, asMemberId, asTerm, BalsaError, ManualClock, type MemberId, type ReplicaStatus } from '@balsa/raft'
import { beforeEach, describe, expect, it } from 'vitest'
import { ReplicaStore, type ReplicaStoreOptions } from './replica-store.js'
import { TimeGate, type TimeGateOptions } from './time-gate.js'
import { NO_METRICS } from '../ports/metrics.js'

const key = keyFromString('k')
const put: WriteCommand = { type: 'put', stamp: null, key, value: keyFromString('v') }
const written: CommandResult = {
  type: 'written',
  metadata: { createRevision: 2, modRevision: 2, version: 1 },
  previous: null,
  valueBytes: 1,
}
const range = (changes: Partial<RangeQuery['request']>): RangeQuery => ({
  type: 'range',
  request: { ...PLAIN_RANGE, key, rangeEnd: new Uint8Array(1), ...changes },
  maxBytes: 1000,
})

describe('ReplicaStore over a scripted replica', () => {
  let clock: ManualClock
  let outcomes: (CommandResult | BalsaError)[]
  /** Errors for the next reads to throw. */
  let refusals: BalsaError[]
  let asked: unknown[]
  let leaderId: MemberId
  let proposed: string[]

  beforeEach(() => {
    clock = new ManualClock(1000)
    outcomes = []
    refusals = []
    asked = []
    proposed = []
    leaderId = asMemberId(2)
  })

  const next = async (who: string): Promise<CommandResult> => {
    asked.push(who)
    const outcome = outcomes.shift() ?? written
    if (outcome instanceof BalsaError) throw outcome
    return outcome
  }
  const answer = async (type: string): Promise<KvAnswer> => {
    asked.push(type)
    const refusal = refusals.shift()
    if (refusal !== undefined) throw refusal
    const found: KvAnswer = { type: 'range', revision: 1, refusal: null, result: null }
    return type === 'scan' ? { type, answer: Promise.resolve(found) } : found
  }
  const store = (more: Partial<ReplicaStoreOptions> = {}, wallTime: TimeGateOptions['wallTime'] = null): ReplicaStore => {
    const replica: ReplicaStoreOptions['replica'] = {
      id: asMemberId(1),
      term: asTerm(5),
      leaderId,
      canForward: false,
      status: () => ({}) as ReplicaStatus,
      readWithAge: async (query, options) => ({ answer: await answer(query.type), ageMs: options?.maxStaleMs ?? 0 }),
      waitFor: async (condition) => void asked.push(condition),
    }

    const timeGate = new TimeGate({
      clock,
      wallTime,
      machine: new KvStateMachine(),
      execute: () => next('time'),
      catchUp: (options) => replica.readWithAge({ type: 'stats' }, options),
      leaderTime: { read: async () => 0 },
    })
    return new ReplicaStore({
      timeGate,
      admission: {
        propose: async () => ({ index: asIndex(1), term: asTerm(1), result: await next('replica') }),
        isCheap: ({ type }) => type === 'put',
      },
      clusterId: 7,
      replica,
      clock,
      peers: { write: (id) => next(`member ${id}`) },
      machine: { watches: new KvStateMachine().watches, revision: 6, admit: () => null },
      status: () => ({}) as MemberStatus,
      metrics: { ...NO_METRICS, proposals: { increment: ({ outcome }) => void proposed.push(outcome) } },
      ...more,
    })
  }
  const execute = async (): Promise<CommandResult | string> => {
    const settled = store()
      .execute(put, { untilMs: 2000 })
      .catch((error: unknown) => (error instanceof BalsaError ? error.code : 'other'))
    await clock.advanceAsync(2000)
    return settled
  }

  it('limits how many large writes it relays at once, and does not limit small writes', async () => {
    const answers: ((result: CommandResult) => void)[] = []
    const follower = store({ peers: { write: () => new Promise((resolve) => answers.push(resolve)) } })
    const costly = () => follower.execute({ type: 'leaseRevoke', stamp: null, lease: 1n }, { untilMs: 2000 })
    const [first] = Array.from({ length: 2048 }, costly)
    const refused = costly()
    void follower.execute(put, { untilMs: 2000 })
    expect(answers).toHaveLength(2049)
    await expect(refused).rejects.toMatchObject({ code: 'OVERLOADED' })
    answers[0]?.(written)
    await first
    void costly()
    expect(answers).toHaveLength(2050)
  })

  it('relays writes to the leader, and retries transient refusals', async () => {
    outcomes = [new BalsaError('NOT_LEADER', 'x'), new BalsaError('NOT_LEADER', 'x'), new BalsaError('NO_LEADER', 'x'), written]
    expect(await execute()).toEqual(written)
    expect(asked).toEqual(['member 2', 'member 2', 'member 2', 'leader-known', 'member 2'])
    expect(proposed).toEqual(['refused', 'refused', 'refused', 'ok'])
  })

  // Vitest fails the run if a rejection is unhandled.
  it('leaves no rejection unhandled if a read is past its deadline before the wall time is logged', async () => {
    refusals = [new BalsaError('DEADLINE', 'catching up'), new BalsaError('DEADLINE', 'the read')]
    const starting = store({}, { isCounted: false, hasJumped: false, hasFailed: false, unloggedMs: 0, updating: null, update: () => null })
    const read = starting.readWithAge({ type: 'get', key }, { consistency: 'linearizable', untilMs: clock.now() })
    await expect(read).rejects.toMatchObject({ code: 'DEADLINE' })
  })

  it('makes a single local attempt when told not to forward', async () => {
    outcomes = [new BalsaError('NOT_LEADER', 'x')]
    await expect(store().execute(put, { untilMs: 2000, forward: false })).rejects.toMatchObject({ code: 'NOT_LEADER' })
    expect([asked, proposed]).toEqual([['replica'], ['refused']])
  })

  it('catches up with a relayed write before resolving it', async () => {
    outcomes = [{ type: 'deleted', revision: 7, previous: null }]
    await execute()
    expect(asked).toEqual(['member 2', 'stats'])
  })

  it('does not retry a write with an unknown outcome, and stops retrying at the deadline', async () => {
    outcomes = [new BalsaError('LEADERSHIP_LOST', 'x')]
    expect(await execute()).toBe('LEADERSHIP_LOST')
    expect(proposed).toEqual(['unknown'])
    clock = new ManualClock(1000)
    outcomes = Array.from({ length: 1000 }, () => new BalsaError('TRANSFER_IN_PROGRESS', 'x'))
    expect(await execute()).toBe('DEADLINE')
  })

  it('reads one key at once, and any range in slices', async () => {
    const options = { consistency: 'linearizable', untilMs: 2000 } as const
    const kinds: [Partial<RangeQuery['request']>, string][] = [
      [{ rangeEnd: new Uint8Array(0) }, 'range'],
      [{ limit: 10, counted: false }, 'scan'],
      [{ limit: 10 }, 'scan'],
      [{ limit: 10, counted: false, minModRevision: 4 }, 'scan'],
      [{ limit: 10, counted: false, sortTarget: 'value' }, 'scan'],
      [{ limit: 1000, counted: false }, 'scan'],
      [{}, 'scan'],
    ]
    for (const [changes, kind] of kinds) {
      asked = []
      const { answer } = await store().readWithAge(range(changes), options)
      expect(answer).toEqual({ type: 'range', revision: 1, refusal: null, result: null })
      expect(asked).toEqual([kind])
    }
    const aged = await store().readWithAge(range({}), { ...options, consistency: 'stale', maxStaleMs: 7 })
    expect(aged).toMatchObject({ ageMs: 7, answer: { type: 'range' } })
  })

  it('retries a read after an election only if `patient` is set', async () => {
    const options = { consistency: 'linearizable', untilMs: 2000 } as const
    const small = range({ rangeEnd: new Uint8Array(0) })
    refusals = [new BalsaError('NO_LEADER', 'x'), new BalsaError('NO_LEADER', 'x'), new BalsaError('OVERLOADED', 'x')]
    await expect(store().readWithAge(small, options)).rejects.toThrow(expect.objectContaining({ code: 'NO_LEADER' }))
    await expect(store().readWithAge(small, { ...options, patient: true })).rejects.toThrow(expect.objectContaining({ code: 'OVERLOADED' }))
    expect(asked).toEqual(['range', 'range', 'leader-known', 'range'])
  })
})
