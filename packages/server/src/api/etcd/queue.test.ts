import { beforeEach, describe, expect, it, vi } from 'vitest'
import { BalsaError, type ManualClock } from '@balsa/raft'
import { GrpcCode, GrpcError } from '../../transport/grpc/status.js'
import type { LeaderResponseInit } from '@balsa/proto/v3electionpb'
import { ElectionService } from './election-service.js'
import type { ServerStreamEndpoint } from './endpoint.js'
import { ETCD_ERRORS } from './errors.js'
import { etcdMember, LocalStore } from './local-store.test-support.js'
import { LockService } from './lock-service.js'
import type { EtcdMember } from './member.js'
import { TestSink } from './sink.test-support.js'

const b = (text: string): Uint8Array => new TextEncoder().encode(text)
const t = (bytes: Uint8Array | undefined): string => new TextDecoder().decode(bytes)

let store: LocalStore
let member: EtcdMember

const grant = (lease: bigint) => store.execute({ type: 'leaseGrant', stamp: null, lease, ttlMs: 60_000 })
const caller = (): TestSink<object> => new TestSink()
/** Cancels a call once it is in flight, and expects it to reject. */
const leaves = async (who: TestSink<object>, asked: Promise<unknown>, reason: GrpcError): Promise<void> => {
  await new Promise((resolve) => setImmediate(resolve))
  who.cancel(reason)
  await expect(asked).rejects.toThrow(reason.message)
}

beforeEach(async () => {
  store = new LocalStore()
  member = etcdMember(store)
  for (const lease of [1n, 2n, 0xabcn]) await grant(lease)
})

describe('locks', () => {
  const lock = (lease: bigint, by = caller()) => new LockService(member).lock({ name: b('l'), lease }, by)
  const unlock = (key: Uint8Array | undefined, by = caller()) => new LockService(member).unlock({ key: key ?? b('') }, by)

  it('grants a lock to one caller at a time, in request order, under a key that names the lease', async () => {
    const first = await lock(0xabcn)
    expect(t(first.key)).toBe('l/abc')
    const order: string[] = []
    const second = lock(1n).then((answer) => (order.push('second'), answer))
    const third = lock(2n).then((answer) => (order.push('third'), answer))
    await unlock(first.key)
    await unlock((await second).key)
    await third
    expect(order).toEqual(['second', 'third'])
    expect(store.watches.size).toBe(0)
  })

  it('grants a lock at once to the lease that holds it, and creates a lease if none is given', async () => {
    const { key } = await lock(1n)
    expect((await lock(1n)).key).toEqual(key)
    const free = new LockService(member).lock({ name: b('other'), lease: 0n }, caller())
    expect(t((await free).key)).toMatch(/^other\/[0-9a-f]+$/)
  })

  it('drops a cancelled caller from the lock queue', async () => {
    const first = await lock(1n)
    const cancelled = caller()
    const second = lock(2n, cancelled)
    const third = lock(0xabcn)
    await leaves(cancelled, second, new GrpcError(GrpcCode.CANCELLED, 'gone'))
    await unlock(first.key)
    expect(t((await third).key)).toBe('l/abc')
  })

  it('removes a retried lock call from the queue when it is cancelled, unless its key is first in the queue', async () => {
    const askAgain = async (): Promise<void> => {
      const again = caller()
      await leaves(again, lock(2n, again), new GrpcError(GrpcCode.DEADLINE_EXCEEDED, 'too late'))
    }
    const first = await lock(1n)
    // The key that a member created for this caller before it crashed.
    const put = { type: 'put', key: b('l/2'), value: b(''), lease: 2n, previous: false } as const
    const place = () => store.execute({ type: 'txn', stamp: null, txn: { compares: [], success: [put], failure: [] } })
    await place()
    await askAgain()
    const third = lock(0xabcn)
    await unlock(first.key)
    const { key } = await third
    expect(t(key)).toBe('l/abc')
    await place()
    await unlock(key)
    vi.spyOn(store, 'readWithAge').mockRejectedValueOnce(new BalsaError('OVERLOADED', 'too many'))
    await expect(lock(2n)).rejects.toThrow()
    const { lease } = await member.read({ type: 'lease', lease: 2n, withKeys: true, keysFrom: '' }, true)
    expect(lease?.keys).toEqual(['l/2'])
  })

  it('keeps a retrying caller in the lock queue when its first call is cancelled', async () => {
    const first = await lock(1n)
    const frozen = caller()
    const before = lock(2n, frozen)
    const again = lock(2n)
    await leaves(frozen, before, new GrpcError(GrpcCode.CANCELLED, 'gone'))
    await unlock(first.key)
    expect(t((await again).key)).toBe('l/2')
  })

  it("keeps a caller's third call in the lock queue when its first two are cancelled", async () => {
    const first = await lock(1n)
    const [one, two] = [caller(), caller()]
    const [asked, again, third] = [lock(2n, one), lock(2n, two), lock(2n)]
    await leaves(one, asked, new GrpcError(GrpcCode.CANCELLED, 'gone'))
    await leaves(two, again, new GrpcError(GrpcCode.CANCELLED, 'gone'))
    await unlock(first.key)
    expect(t((await third).key)).toBe('l/2')
  })

  it('acquires and releases a lock even if the Raft leader dies before it responds', async () => {
    const execute = store.execute.bind(store)
    const losing = vi.spyOn(store, 'execute')
    const lose = () =>
      losing.mockImplementationOnce(async (command) => {
        await execute(command)
        throw new BalsaError('LEADERSHIP_LOST', 'he died')
      })
    lose()
    const { key } = await lock(1n)
    expect(t(key)).toBe('l/1')
    lose()
    await unlock(key)
    lose()
    expect(t((await lock(0n)).key)).toMatch(/^l\/[0-9a-f]+$/)
  })

  it('retries an unlock after a leader failure, unless the caller has cancelled it and locked again', async () => {
    const { key } = await lock(1n)
    const lost = new BalsaError('LEADERSHIP_LOST', 'he died')
    const losing = vi.spyOn(store, 'execute').mockRejectedValueOnce(lost)
    await unlock(key)
    await unlock((await lock(2n)).key)
    await lock(1n)
    const shortDeadline = caller()
    losing.mockImplementationOnce(async () => {
      shortDeadline.cancel(new GrpcError(GrpcCode.DEADLINE_EXCEEDED, 'too late'))
      await unlock(key)
      await lock(1n)
      throw lost
    })
    await unlock(key, shortDeadline).catch(() => undefined)
    expect(await member.read({ type: 'get', key: key ?? b('') }, false)).toMatchObject({ record: { lease: 1n } })
  })

  it('does not let a delayed unlock release a lock that was acquired again', async () => {
    const { key } = await lock(1n)
    const execute = store.execute.bind(store)
    vi.spyOn(store, 'execute').mockImplementationOnce(async (command) => {
      await unlock(key)
      await lock(1n)
      return execute(command)
    })
    await unlock(key)
    expect(await member.read({ type: 'get', key: key ?? b('') }, false)).toMatchObject({ record: { lease: 1n } })
  })

  it('does not grant a lock to a caller that cancels just before acquiring it', async () => {
    const shortDeadline = caller()
    const read = vi.spyOn(store, 'readWithAge').mockImplementationOnce((query, options) => {
      shortDeadline.cancel(new GrpcError(GrpcCode.DEADLINE_EXCEEDED, 'too late'))
      return store.readWithAge(query, options)
    })
    await expect(lock(1n, shortDeadline)).rejects.toThrow('too late')
    expect(read).toHaveBeenCalled()
    expect(t((await lock(2n)).key)).toBe('l/2')
  })

  it('fails waiting and new lock calls with "server stopped" when the member stops', async () => {
    await lock(1n)
    const waiting = lock(2n)
    await new Promise((resolve) => setImmediate(resolve))
    member.stop()
    await expect(waiting).rejects.toThrow(ETCD_ERRORS.stopped[1])
    await expect(lock(0xabcn)).rejects.toThrow(ETCD_ERRORS.stopped[1])
    expect(store.watches.size).toBe(0)
  })

  it("removes a lock's holder or waiter when its lease is revoked", async () => {
    await lock(1n)
    const second = lock(2n)
    await store.execute({ type: 'leaseRevoke', stamp: null, lease: 2n })
    await store.execute({ type: 'leaseRevoke', stamp: null, lease: 1n })
    await expect(second).rejects.toThrow(ETCD_ERRORS.leaseNotFound[1])
    expect((await unlock(b('nothing'))).header?.revision).toBe(store.revision())
    await expect(unlock(b(''))).rejects.toThrow(ETCD_ERRORS.emptyKey[1])
  })

  it("uses the same lock keys as etcd's recipes, even for negative lease IDs", async () => {
    await grant(-2n)
    expect(t((await lock(-2n)).key)).toBe('l/-2')
  })
})

describe('elections', () => {
  const election = (): ElectionService => new ElectionService(member)
  const campaign = (lease: bigint, value: string, by = caller()) => election().campaign({ name: b('e'), lease, value: b(value) }, by)

  it("lets an election's leader proclaim and resign, and then elects the next candidate", async () => {
    await expect(election().leader({ name: b('e') })).rejects.toThrow(ETCD_ERRORS.electionNoLeader[1])
    const { leader } = await campaign(1n, 'one')
    expect(leader).toMatchObject({ lease: 1n, rev: 2 })
    const next = campaign(2n, 'two')
    await election().proclaim({ leader: leader as never, value: b('uno') })
    expect(t((await election().leader({ name: b('e') })).kv?.value)).toBe('uno')
    await election().resign({ leader: leader as never })
    await next
    expect(t((await election().leader({ name: b('e') })).kv?.value)).toBe('two')
    await expect(election().proclaim({ leader: leader as never, value: b('x') })).rejects.toThrow(ETCD_ERRORS.electionNotLeader[1])
    await election().resign({ leader: leader as never })
  })

  it('updates the proclaimed value when a candidate campaigns again', async () => {
    await campaign(1n, 'one')
    await campaign(1n, 'again')
    expect(t((await election().leader({ name: b('e') })).kv?.value)).toBe('again')
  })

  it('keeps a retrying candidate in the election queue when its first call is cancelled', async () => {
    const { leader } = await campaign(1n, 'one')
    const frozen = caller()
    const before = campaign(2n, 'two', frozen)
    const again = campaign(2n, 'two')
    await leaves(frozen, before, new GrpcError(GrpcCode.CANCELLED, 'gone'))
    await election().resign({ leader: leader as never })
    expect((await again).leader?.lease).toBe(2n)
  })

  it('keeps a leader elected by a retry when its stalled first call is cancelled', async () => {
    const { leader } = await campaign(1n, 'one')
    const open = store.watches.open.bind(store.watches)
    vi.spyOn(store.watches, 'open').mockImplementationOnce((request) => open(request, () => undefined))
    const frozen = caller()
    const before = campaign(2n, 'two', frozen)
    await new Promise((resolve) => setImmediate(resolve))
    await election().resign({ leader: leader as never })
    await campaign(2n, 'two')
    await leaves(frozen, before, new GrpcError(GrpcCode.CANCELLED, 'gone'))
    expect((await election().leader({ name: b('e') })).kv?.lease).toBe(2n)
  })

  it("keeps the election leader's lease when it proclaims without naming a lease", async () => {
    const { leader } = await campaign(1n, 'one')
    await election().proclaim({ leader: { ...leader, lease: 0n } as never, value: b('uno') })
    expect((await election().leader({ name: b('e') })).kv).toMatchObject({ value: b('uno'), lease: 1n })
  })

  it('refuses Proclaim and Resign without a leader key', async () => {
    await expect(election().proclaim({ leader: null, value: b('') })).rejects.toThrow(ETCD_ERRORS.electionNoLeaderField[1])
    await expect(election().resign({ leader: null })).rejects.toThrow(ETCD_ERRORS.electionNoLeaderField[1])
    const nobody = { name: b('e'), key: b(''), rev: 0, lease: 0n }
    await expect(election().proclaim({ leader: nobody, value: b('') })).rejects.toThrow(ETCD_ERRORS.emptyKey[1])
    await expect(election().resign({ leader: nobody })).rejects.toThrow(ETCD_ERRORS.emptyKey[1])
  })

  it("streams an election's current leader and its later values to an observer", async () => {
    const sink = new TestSink<LeaderResponseInit>()
    const observed = election().observe({ name: b('e') }, sink)
    const { leader } = await campaign(1n, 'one')
    await sink.count(1)
    await election().proclaim({ leader: leader as never, value: b('uno') })
    await sink.count(2)
    sink.cancel(new GrpcError(GrpcCode.CANCELLED, 'gone'))
    await observed
    expect(sink.messages.map(({ kv }) => t(kv?.value))).toEqual(['one', 'uno'])
    expect(store.watches.size).toBe(0)
  })

  it('ends an Observe stream that requires a Raft leader when there is none', async () => {
    await campaign(1n, 'one')
    const endpoint = election()
      .endpoints()
      .find(({ kind }) => kind === 'serverStreaming') as ServerStreamEndpoint
    const sink = new TestSink<object>({ hasleader: 'true' })
    const ended = endpoint.handle({ name: b('e') }, sink).catch((error: unknown) => error)
    await sink.count(1)
    vi.spyOn(store, 'status').mockReturnValue({ ...store.status(), leaderId: null })
    await (member.clock as ManualClock).advanceAsync(10_000)
    expect(await ended).toMatchObject({ message: ETCD_ERRORS.noLeader[1] })
    expect(store.watches.size).toBe(0)
  })

  it("does not rescan the candidates for an observer until the election's leader resigns", async () => {
    const sink = new TestSink<LeaderResponseInit>()
    const { leader } = await campaign(1n, 'one')
    const observed = election().observe({ name: b('e') }, sink)
    await sink.count(1)
    const read = vi.spyOn(store, 'readWithAge')
    const candidate = (lease: string) => ({ stamp: null, key: b(`e/${lease}`) })
    for (let lease = 100; lease < 120; lease++) await store.execute({ type: 'put', ...candidate(`${lease}`), value: b('later') })
    for (let lease = 100; lease < 110; lease++) await store.execute({ type: 'delete', ...candidate(`${lease}`) })
    await election().proclaim({ leader: leader as never, value: b('uno') })
    await sink.count(2)
    expect(read).not.toHaveBeenCalled()
    await election().resign({ leader: leader as never })
    await sink.count(3)
    expect(read).toHaveBeenCalledTimes(1)
    sink.cancel(new GrpcError(GrpcCode.CANCELLED, 'gone'))
    await observed
    expect(sink.messages.map(({ kv }) => `${t(kv?.key)} ${t(kv?.value)}`)).toEqual(['e/1 one', 'e/1 uno', 'e/110 later'])
  })
})
