import type { BalsaError } from '@balsa/util/internal'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { holdSyncs } from 'virtual-cluster'
import { asMemberId } from '../base/types.js'
import type { ReplicaEvent } from './events.js'
import { bytesOf } from './word-list.test-support.js'
import type { TestMember } from './replicas.test-support.js'
import { TestReplicas } from './replicas.test-support.js'

const outcomeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'applied',
    (error: BalsaError) => `${error.code}/${error.family}`,
  )

describe('a cluster of one', () => {
  it('a single member commits and applies commands, and serves reads', async () => {
    const cluster = await TestReplicas.open(1)
    const leader = await cluster.leader()
    const first = await cluster.run(leader.replica.propose(bytesOf('a')))
    const second = await cluster.run(leader.replica.propose(bytesOf('b')))
    expect([first.result, second.result]).toEqual([1, 2])
    expect(second.index).toBe(first.index + 1)
    expect(await cluster.run(leader.replica.read('words'))).toEqual(['a', 'b'])
    await cluster.close()
    expect(cluster.clock.pending).toBe(0)
  })

  it('passes a plain Uint8Array to the state machine, even if a subclass was proposed', async () => {
    const cluster = await TestReplicas.open(1)
    const { replica, machine } = await cluster.leader()
    const apply = vi.spyOn(machine, 'apply')
    await cluster.run(replica.propose(new (class extends Uint8Array {})([0, 97, 0]).subarray(1, 2)))
    const command = apply.mock.calls[0]?.[0][0]?.command
    expect([command?.constructor, machine.words]).toEqual([Uint8Array, ['a']])
    await cluster.close()
  })

  it('handles invalid arguments from untyped callers', async () => {
    const cluster = await TestReplicas.open(1)
    const { replica } = await cluster.leader()
    expect(await outcomeOf(replica.waitFor('leader' as never))).toBe('INVALID/refused')
    await cluster.run(replica.close(null as never))
    expect(replica.status().state).toBe('closed')
    await cluster.close()
  })

  it('resolves a proposal only when it is durable', async () => {
    const cluster = await TestReplicas.open(1)
    const leader = await cluster.leader()
    const release = holdSyncs(leader)
    let answered = false
    void leader.replica.propose(bytesOf('a')).then(() => (answered = true))
    await cluster.clock.advanceAsync(1000)
    expect(answered).toBe(false)
    release()
    await cluster.clock.advanceAsync(1)
    expect(answered).toBe(true)
    await cluster.close()
  })

  it('persists concurrent proposals in one write', async () => {
    const cluster = await TestReplicas.open(1)
    const leader = await cluster.leader()
    await cluster.clock.advanceAsync(10)
    const persist = vi.spyOn(leader.storage, 'persist')
    await cluster.run(Promise.all(Array.from({ length: 500 }, (_, i) => leader.replica.propose(bytesOf(`w${i}`)))))
    expect(persist).toHaveBeenCalledOnce()
    await cluster.close()
  })
})

describe('calls in a cluster of three', () => {
  let cluster: TestReplicas
  let leader: TestMember
  let follower: TestMember

  beforeEach(async () => {
    cluster = await TestReplicas.open(3)
    leader = await cluster.leader()
    follower = cluster.members.find((member) => member !== leader) as TestMember
  })
  afterEach(async () => {
    await cluster.close()
    expect(cluster.clock.pending).toBe(0)
  })

  it('a follower names the leader and its client address', async () => {
    const call = cluster.run(follower.replica.propose(bytesOf('a')))
    await expect(call).rejects.toMatchObject({ code: 'NOT_LEADER', leaderId: leader.id, leaderAddress: `client:${leader.id}` })
  })

  it('a follower without a leader refuses with NO_LEADER', async () => {
    cluster.network.partition([leader.id])
    await cluster.until(() => follower.replica.status().leaderId === null)
    expect(await cluster.run(outcomeOf(follower.replica.propose(bytesOf('a'))))).toBe('NO_LEADER/refused')
    expect(await cluster.run(outcomeOf(follower.replica.readIndex()))).toBe('NO_LEADER/refused')
    cluster.network.heal()
  })

  it('a partitioned leader rejects pending writes with an unknown outcome, and confirms no read', async () => {
    cluster.network.isolate(leader.id)
    const write = outcomeOf(leader.replica.propose(bytesOf('a')))
    const read = outcomeOf(leader.replica.read('words'))
    expect(await cluster.run(write)).toBe('LEADERSHIP_LOST/unknown')
    expect(await cluster.run(read)).toMatch(/NO_LEADER/)
    cluster.network.heal()
  })

  it('a deadline gives an unknown outcome for an accepted write, and a refusal otherwise', async () => {
    cluster.network.isolate(leader.id)
    expect(await cluster.run(outcomeOf(leader.replica.propose(bytesOf('a'), { timeoutMs: 20 })))).toBe('OUTCOME_UNKNOWN/unknown')
    expect(await cluster.run(outcomeOf(leader.replica.readIndex({ timeoutMs: 20 })))).toBe('DEADLINE/refused')
    expect(await outcomeOf(leader.replica.propose(bytesOf('a'), { untilMs: cluster.clock.now() }))).toBe('DEADLINE/refused')
    cluster.network.heal()
  })

  it('a proposal that is aborted while queued is refused and never applied', async () => {
    const controller = new AbortController()
    const call = outcomeOf(leader.replica.propose(bytesOf('never'), { signal: controller.signal }))
    controller.abort()
    expect(await cluster.run(call)).toBe('ABORTED/refused')
    await cluster.run(leader.replica.propose(bytesOf('a')))
    expect(leader.machine.words).toEqual(['a'])
  })

  it('every member, including followers, reads all previously acknowledged writes', async () => {
    for (let round = 0; round < 10; round++) {
      await cluster.run(leader.replica.propose(bytesOf(`w${round}`)))
      for (const member of cluster.members) expect(await cluster.run(member.replica.read('length'))).toBe(round + 1)
    }
    const index = await cluster.run(follower.replica.readIndex())
    expect(follower.replica.status().appliedIndex).toBeGreaterThanOrEqual(index)
    expect(follower.replica.query('length')).toBe(10)
  })

  it('start returns index and term before the commit, and isLeader false on a follower', async () => {
    const started = await cluster.run(leader.replica.start(bytesOf('a')))
    expect(started).toMatchObject({ isLeader: true, term: leader.replica.status().term })
    expect(leader.machine.words).toEqual([])
    await cluster.until(() => cluster.members.every(({ machine }) => machine.words.length === 1))
    expect(await cluster.run(follower.replica.start(bytesOf('b')))).toMatchObject({ isLeader: false, index: 0 })
  })

  it('refuses a command larger than maxCommandBytes', async () => {
    expect(await outcomeOf(leader.replica.propose(new Uint8Array(2 ** 20 + 1)))).toBe('TOO_LARGE/refused')
  })

  it('transfers leadership to the given member', async () => {
    expect(await cluster.run(leader.replica.transferLeadership(follower.id))).toBe(follower.id)
    expect((await cluster.leader()).id).toBe(follower.id)
    expect(await cluster.run(outcomeOf(leader.replica.transferLeadership()))).toBe('NOT_LEADER/refused')
    expect(await cluster.run(outcomeOf(follower.replica.transferLeadership(asMemberId(9))))).toBe('INVALID/refused')
  })

  it('waitFor resolves when its condition holds, and rejects at its timeout', async () => {
    await cluster.run(follower.replica.waitFor('leader-known'))
    await cluster.run(leader.replica.waitFor('is-leader'))
    await cluster.run(follower.replica.waitFor('caught-up'))
    expect(await cluster.run(outcomeOf(follower.replica.waitFor('is-leader', { timeoutMs: 100 })))).toBe('DEADLINE/refused')
    const taken = follower.replica.waitFor('is-leader')
    await cluster.run(leader.replica.transferLeadership(follower.id))
    await cluster.run(taken)
  })

  it('gives a hint about the quorum when no leader is elected in time', async () => {
    cluster.network.isolate(follower.id)
    await cluster.until(() => follower.replica.leaderId === null)
    const waiting = follower.replica.waitFor('caught-up', { timeoutMs: 100 })
    await expect(cluster.run(waiting)).rejects.toMatchObject({ code: 'DEADLINE', hint: expect.stringContaining('More than half of these') })
  })

  it('waitFor caught-up blocks until the member can reach a majority', async () => {
    cluster.network.isolate(follower.id)
    for (let i = 0; i < 20; i++) await cluster.run(leader.replica.propose(bytesOf(`w${i}`)))
    let ready = false
    const waiting = follower.replica.waitFor('caught-up').then(() => (ready = true))
    await cluster.clock.advanceAsync(2000)
    expect(ready).toBe(false)
    cluster.network.heal()
    await cluster.run(waiting)
    expect(follower.machine.words).toHaveLength(20)
  })

  it('reports the lag of each peer', async () => {
    await cluster.until(() => leader.replica.status().peers.every((peer) => peer.lag === 0))
    cluster.network.isolate(follower.id)
    for (let i = 0; i < 5; i++) await cluster.run(leader.replica.propose(bytesOf(`w${i}`)))
    const status = leader.replica.status()
    expect(status).toMatchObject({ state: 'running', role: 'leader', leaderId: leader.id, pendingProposals: 0 })
    expect(status.peers.find((peer) => peer.id === follower.id)?.lag).toBe(5)
    expect(follower.replica.status().peers).toEqual([])
    cluster.network.heal()
    await cluster.until(() => leader.replica.status().peers.every((peer) => peer.lag === 0))
  })

  it('emits events for elections and commits', async () => {
    const events: ReplicaEvent[] = []
    const commits: number[] = []
    using _listener = follower.replica.on('commit', ({ index }) => commits.push(index))
    const reading = (async () => {
      for await (const event of follower.replica.events()) events.push(event)
    })()
    await cluster.run(leader.replica.propose(bytesOf('a')))
    await cluster.run(leader.replica.transferLeadership(follower.id))
    await cluster.until(() => commits.length >= 2)
    await cluster.crash(follower)
    await reading
    expect(events.some((event) => event.type === 'role' && event.role === 'leader')).toBe(true)
    expect(commits).toEqual([...commits].sort((a, b) => a - b))
  })
})

describe('close', () => {
  it.each([false, true])('close finishes pending calls and refuses new ones (transferLeadership: %s)', async (transferLeadership) => {
    const cluster = await TestReplicas.open(3)
    const leader = await cluster.leader()
    const calls = [leader.replica.propose(bytesOf('a')), leader.replica.read('words')].map(outcomeOf)
    const closing = leader.replica.close({ transferLeadership })
    expect(await outcomeOf(leader.replica.propose(bytesOf('b')))).toBe('STOPPED/refused')
    await cluster.run(closing)
    expect(await Promise.all(calls)).toEqual(['applied', 'applied'])
    leader.alive = false
    await cluster.close()
    expect(cluster.clock.pending).toBe(0)
  })

  it('close with timeoutMs 0 rejects every pending call, is idempotent, and leaves no timer', async () => {
    const cluster = await TestReplicas.open(3)
    const leader = await cluster.leader()
    cluster.network.isolate(leader.id)
    const calls = [
      leader.replica.propose(bytesOf('a')),
      leader.replica.read('words', { timeoutMs: 10_000 }),
      leader.replica.transferLeadership(),
      leader.replica.waitFor('caught-up'),
    ].map(outcomeOf)
    await cluster.clock.advanceAsync(5)
    const closeStorage = vi.spyOn(leader.storage, 'close')
    const queued = outcomeOf(leader.replica.propose(bytesOf('b')))
    await cluster.run(Promise.all([leader.replica.close({ timeoutMs: 0 }), leader.replica.close(), leader.replica[Symbol.asyncDispose]()]))
    expect(await Promise.all(calls)).toEqual(['OUTCOME_UNKNOWN/unknown', 'STOPPED/refused', 'STOPPED/refused', 'STOPPED/refused'])
    expect(await queued).toBe('STOPPED/refused')
    expect(await leader.replica.closed).toBeNull()
    expect(closeStorage).toHaveBeenCalledOnce()
    expect(leader.replica.status().state).toBe('closed')
    for (const call of [
      () => leader.replica.propose(bytesOf('c')),
      () => leader.replica.readIndex(),
      () => leader.replica.takeSnapshot(),
    ]) {
      expect(await outcomeOf(call())).toBe('STOPPED/refused')
    }
    expect(() => leader.replica.query('words')).toThrow(expect.objectContaining({ code: 'STOPPED' }))
    leader.alive = false
    await cluster.close()
    expect(cluster.clock.pending).toBe(0)
  })

  it('close waits for a pending disk write', async () => {
    const cluster = await TestReplicas.open(1)
    const leader = await cluster.leader()
    const release = holdSyncs(leader)
    const call = outcomeOf(leader.replica.propose(bytesOf('a')))
    await cluster.clock.advanceAsync(1)
    const closeStorage = vi.spyOn(leader.storage, 'close')
    let closed = false
    const closing = leader.replica.close().then(() => (closed = true))
    await cluster.clock.advanceAsync(1000)
    expect(closed).toBe(false)
    expect(closeStorage).not.toHaveBeenCalled()
    expect(await call).toBe('OUTCOME_UNKNOWN/unknown')
    release()
    await cluster.run(closing)
    leader.alive = false
    expect(cluster.clock.pending).toBe(0)
  })

  it('close transfers leadership first if asked to', async () => {
    const cluster = await TestReplicas.open(3)
    const leader = await cluster.leader()
    const startedMs = cluster.clock.now()
    await cluster.run(leader.replica.close({ transferLeadership: true }))
    leader.alive = false
    await cluster.leader()
    expect(cluster.clock.now() - startedMs).toBeLessThan(200)
    await cluster.close()
  })

  it.each(['replica', 'lifecycle'] as const)('the %s allows for the round trip when it closes with a transfer', async (part) => {
    const cluster = await TestReplicas.open(3, { core: { electionTimeoutMs: 300 } })
    for (let delayMs = 20; delayMs <= 260; delayMs += 20) {
      cluster.network.conditions = { ...cluster.network.conditions, minDelayMs: delayMs, maxDelayMs: delayMs }
      await cluster.clock.advanceAsync(1000)
    }
    const leader = await cluster.leader()
    const { term } = leader.replica.status()
    leader.replica.propose(Uint8Array.of(1)).catch(() => undefined)
    await cluster.clock.advanceAsync(5)
    await cluster.run(leader[part].close({ transferLeadership: true, timeoutMs: 0 }))
    expect(leader.replica.status().term).toBeGreaterThan(term)
    await cluster.close()
  })

  it('close gives up a leadership transfer that no peer completes', async () => {
    const cluster = await TestReplicas.open(3)
    const leader = await cluster.leader()
    cluster.network.isolate(leader.id)
    await cluster.run(leader.replica.close({ transferLeadership: true }), 1000)
    leader.alive = false
    await cluster.close()
    expect(cluster.clock.pending).toBe(0)
  })
})
