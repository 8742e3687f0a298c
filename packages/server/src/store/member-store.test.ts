import { connect, createServer, type Server, type Socket } from 'node:net'
import {
  type CommandResult,
  keyFromString,
  type KvAnswer,
  KvStateMachine,
  type MemberStatus,
  PLAIN_RANGE,
  type RangeQuery,
  type WriteCommand,
} from '@balsa/kv'
import { asIndex, asTerm, BalsaError, ManualClock } from '@balsa/raft'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { eventually, MemberCluster } from '../member/member-cluster.test-support.js'
import { freePorts } from '../socket.test-support.js'
import { ReplicaStore, type ReplicaStoreOptions } from './member-store.js'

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
  /** Of the next reads. */
  let refusals: BalsaError[]
  let asked: string[]
  let status: Partial<MemberStatus>
  let proposed: string[]

  beforeEach(() => {
    clock = new ManualClock(1000)
    outcomes = []
    refusals = []
    asked = []
    proposed = []
    status = { leaderId: 2, leaderAddress: 'h:2', memberId: 1 }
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
  const store = (more: Partial<ReplicaStoreOptions> = {}): ReplicaStore => {
    const replica: ReplicaStoreOptions['replica'] = {
      readWithAge: async (query, options) => ({ answer: await answer(query.type), ageMs: options?.maxStaleMs ?? 0 }),
      waitFor: async (condition) => void asked.push(condition),
    }
    const leader = { write: (address: string) => next(address) }
    return new ReplicaStore({
      writes: {
        propose: async () => ({ index: asIndex(1), term: asTerm(1), result: await next('replica') }),
        isCheap: ({ type }) => type === 'put',
      },
      clusterId: 7,
      memberId: 1,
      replica,
      clock,
      leader,
      watches: new KvStateMachine().watches,
      term: () => 5,
      revision: () => 6,
      leaderElsewhere: () => '',
      status: () => status as MemberStatus,
      onProposed: (outcome) => void proposed.push(outcome),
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

  it('hands on only so many writes about many keys at a time, and others beside them', async () => {
    const answers: ((result: CommandResult) => void)[] = []
    const follower = store({ leaderElsewhere: () => 'h:2', leader: { write: () => new Promise((resolve) => answers.push(resolve)) } })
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

  it('hands writes to the leader, and tries again whatever passes', async () => {
    outcomes = [new BalsaError('NOT_LEADER', 'x'), new BalsaError('NOT_LEADER', 'x'), new BalsaError('NO_LEADER', 'x'), written]
    expect(await execute()).toEqual(written)
    expect(asked).toEqual(['replica', 'h:2', 'replica', 'leader-known', 'replica'])
    expect(proposed).toEqual(['refused', 'refused', 'ok'])
  })

  it('asks nobody elsewhere while it does not know where', async () => {
    status = { leaderId: 2, leaderAddress: '', memberId: 1 }
    outcomes = [new BalsaError('NOT_LEADER', 'x'), written]
    expect(await execute()).toEqual(written)
    expect(asked).toEqual(['replica', 'replica'])
  })

  it('does not repeat what may have happened, and ends at the deadline', async () => {
    outcomes = [new BalsaError('LEADERSHIP_LOST', 'x')]
    expect(await execute()).toBe('LEADERSHIP_LOST')
    clock = new ManualClock(1000)
    outcomes = Array.from({ length: 1000 }, () => new BalsaError('TRANSFER_IN_PROGRESS', 'x'))
    expect(await execute()).toBe('DEADLINE')
  })

  it('reads small ranges at once and others in slices', async () => {
    const options = { consistency: 'linearizable', untilMs: 2000 } as const
    const kinds: [Partial<RangeQuery['request']>, string][] = [
      [{ rangeEnd: new Uint8Array(0) }, 'range'],
      [{ limit: 10, counted: false }, 'range'],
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

  it('reads again under the next leader for whoever is patient, and refuses others at once', async () => {
    const options = { consistency: 'linearizable', untilMs: 2000 } as const
    const small = range({ rangeEnd: new Uint8Array(0) })
    refusals = [new BalsaError('NO_LEADER', 'x'), new BalsaError('NO_LEADER', 'x'), new BalsaError('OVERLOADED', 'x')]
    await expect(store().readWithAge(small, options)).rejects.toThrow(expect.objectContaining({ code: 'NO_LEADER' }))
    await expect(store().readWithAge(small, { ...options, patient: true })).rejects.toThrow(expect.objectContaining({ code: 'OVERLOADED' }))
    expect(asked).toEqual(['range', 'range', 'leader-known', 'range'])
  })
})

describe('ReplicaStore of real members', () => {
  let cluster: MemberCluster
  afterEach(() => cluster.close())

  it('takes writes and reads on every member, also when the leader has changed', async () => {
    cluster = await MemberCluster.start(3)
    await cluster.ready()
    const untilMs = performance.now() + 20_000
    const follower = cluster.follower()
    const old = cluster.leader()
    await eventually(() => follower.status().leaderAddress !== '')
    expect(await follower.store.execute(put, { untilMs })).toMatchObject({ type: 'written', metadata: { version: 1 } })
    await old.replica.transferLeadership(null)
    for (const [at, { store }] of cluster.members.entries()) {
      await eventually(() => store.status().leaderId !== old.replica.id && store.status().leaderAddress !== '')
      expect(await store.execute(put, { untilMs })).toMatchObject({ type: 'written', metadata: { version: 2 + at } })
      const { answer } = await store.readWithAge(range({}), { consistency: 'linearizable', patient: true, untilMs })
      expect(answer.result).toMatchObject({ count: 1, entries: [{ key: 'k', version: 2 + at }] })
      expect(store.term()).toBeGreaterThan(1)
      expect(store.revision()).toBe(3 + at)
    }
    const refused = await follower.store.execute({ type: 'leaseRevoke', stamp: null, lease: 5n }, { untilMs })
    expect(refused).toEqual({ type: 'refused', code: 'LEASE_NOT_FOUND' })
  })
  it('lets go of a write that a leader was given whose machine is gone, once there is another one', async () => {
    // Each member is reached through a line of its own, which can go silent without being closed.
    const silent = new Set<number>()
    const lines: Server[] = []
    const sockets: Socket[] = []
    const ports = await freePorts(3)
    const line = (at: number): Server =>
      createServer((from) => {
        const [host = '', port = ''] = (cluster.members[at]?.clientAddress ?? '').split(':')
        const to = connect(Number(port), host)
        sockets.push(from, to)
        from.on('data', (data) => silent.has(at) || to.write(data)).on('error', () => undefined)
        to.on('data', (data) => silent.has(at) || from.write(data)).on('error', () => undefined)
      }).listen(ports[at], '127.0.0.1')
    cluster = await MemberCluster.start(3, (at) => ({ advertiseClient: `127.0.0.1:${ports[at]}` }))
    for (const at of [0, 1, 2]) lines.push(line(at))
    await cluster.ready()
    const untilMs = performance.now() + 3_600_000
    const old = cluster.leader()
    const follower = cluster.follower()
    await eventually(() => follower.status().leaderAddress !== '')
    expect(await follower.store.execute(put, { untilMs })).toMatchObject({ type: 'written' })
    silent.add(cluster.members.indexOf(old))
    const lost = follower.store.execute(put, { untilMs })
    while (old.status().role === 'leader') await old.replica.transferLeadership(null).catch(() => undefined)
    await expect(lost).rejects.toThrow(expect.objectContaining({ code: 'OUTCOME_UNKNOWN' }))
    expect(await follower.store.execute(put, { untilMs })).toMatchObject({ type: 'written' })
    for (const socket of sockets) socket.destroy()
    for (const server of lines) server.close()
  })
})
