import { beforeEach, describe, expect, it, vi } from 'vitest'
import { type BackendDisk, KvStateMachine } from '@balsa/machine/internal'
import {
  AlarmRequest_AlarmAction,
  AlarmType,
  decodeLeaseTimeToLiveResponse,
  DowngradeRequest_DowngradeAction,
  newPutRequest,
} from '@balsa/proto/etcdserverpb'
import { asMemberId, BalsaError, SeededRandom, ManualClock } from '@balsa/raft'
import type { Divergence, Suspect } from '@balsa/service/internal'
import { GrpcCode, GrpcError } from '../../transport/grpc/status.js'
import { ClusterService } from './cluster-service.js'
import { ETCD_ERRORS } from './errors.js'
import { KvService } from './kv-service.js'
import { drawLeaseId, LeaseService } from './lease-service.js'
import { MaintenanceService } from './maintenance-service.js'
import { ReflectionService } from './reflection-service.js'
import { etcdEndpoints } from './services.js'
import { etcdMember, LocalStore, MEMBER } from './local-store.test-support.js'
import { TestSink } from './sink.test-support.js'

let store: LocalStore

beforeEach(() => {
  store = new LocalStore()
})

describe('alarms', () => {
  it('raises the CORRUPT alarm for the diverged member, or for both members if the faulty one is unknown', async () => {
    const list = async (divergence: Divergence | null) => {
      const service = new MaintenanceService(etcdMember(store, { divergence: () => divergence }))
      const { alarms } = await service.alarm({ action: AlarmRequest_AlarmAction.GET, memberID: 0n, alarm: AlarmType.NONE })
      return (alarms ?? []).map(({ memberID, alarm }) => [memberID, alarm])
    }
    const differs = (suspect: Suspect): Divergence => ({ suspect, members: [asMemberId(5)], text: 'differs' })
    const own = [BigInt(MEMBER), AlarmType.CORRUPT]
    const other = [5n, AlarmType.CORRUPT]
    expect(await Promise.all([list(null), list(differs('this')), list(differs('other')), list(differs('unknown'))])).toEqual([
      [],
      [own],
      [other],
      [own, other],
    ])
  })
})

describe('hashes', () => {
  const service = () => new MaintenanceService(etcdMember(store))
  const put = (key: number, value: number): Promise<unknown> =>
    new KvService(etcdMember(store)).put({ ...newPutRequest(), key: new Uint8Array([key]), value: new Uint8Array([value]) })

  it('computes the key/value hash of a past revision', async () => {
    for (let key = 0; key < 10; key++) await put(key, key)
    const { hash, hashRevision } = await service().hashKv({ revision: 0 })
    expect(hash).toBe((await service().hash()).hash)
    await put(3, 4)
    expect((await service().hashKv({ revision: 0 })).hash).not.toBe(hash)
    expect(await service().hashKv({ revision: hashRevision ?? 0 })).toMatchObject({ hash, hashRevision })
    await expect(service().hashKv({ revision: 1000 })).rejects.toThrow(ETCD_ERRORS.futureRevision[1])
  })
})

describe('manual alarms', () => {
  const { GET, ACTIVATE, DEACTIVATE } = AlarmRequest_AlarmAction
  const { NONE, NOSPACE, CORRUPT } = AlarmType
  const ask = async (action: AlarmRequest_AlarmAction, memberID: bigint, alarm: AlarmType) =>
    ((await new MaintenanceService(etcdMember(store)).alarm({ action, memberID, alarm })).alarms ?? []).map((each) => [
      each.memberID,
      each.alarm,
    ])
  const put = (): Promise<unknown> =>
    new KvService(etcdMember(store)).put({ ...newPutRequest(), key: new Uint8Array([107]), value: new Uint8Array([118]) })

  it('raises, lists and clears manual alarms, and responds with the alarms that changed', async () => {
    const large = 2n ** 64n - 1n
    expect(await ask(ACTIVATE, 7n, NOSPACE)).toEqual([[7n, NOSPACE]])
    expect(await ask(ACTIVATE, 7n, NOSPACE)).toEqual([[7n, NOSPACE]])
    expect(await ask(ACTIVATE, large, CORRUPT)).toEqual([[large, CORRUPT]])
    expect(await ask(ACTIVATE, 7n, NONE)).toEqual([])
    expect(await ask(GET, 0n, NONE)).toEqual([
      [7n, NOSPACE],
      [large, CORRUPT],
    ])
    expect(await ask(GET, 0n, CORRUPT)).toEqual([[large, CORRUPT]])
    const { errors } = await new MaintenanceService(etcdMember(store)).status()
    expect(errors).toEqual(['memberID:7 alarm:NOSPACE ', `memberID:${large} alarm:CORRUPT `])
    expect(await ask(DEACTIVATE, large, CORRUPT)).toEqual([[large, CORRUPT]])
    expect(await ask(DEACTIVATE, large, CORRUPT)).toEqual([])
    expect(await ask(DEACTIVATE, 8n, NOSPACE)).toEqual([])
    expect(await ask(DEACTIVATE, 7n, NOSPACE)).toEqual([[7n, NOSPACE]])
    expect(await ask(GET, 0n, NONE)).toEqual([])
  })

  it("refuses writes with etcd's errors during a manual alarm", async () => {
    await put()
    await ask(ACTIVATE, 1n, NOSPACE)
    await expect(put()).rejects.toThrow(ETCD_ERRORS.noSpace[1])
    await ask(DEACTIVATE, 1n, NOSPACE)
    await ask(ACTIVATE, 1n, CORRUPT)
    await expect(put()).rejects.toThrow(ETCD_ERRORS.corrupt[1])
    await ask(DEACTIVATE, 1n, CORRUPT)
    await put()
  })

  it('does not manually clear an alarm that a member raised itself', async () => {
    const divergence = (): Divergence => ({ suspect: 'other', members: [asMemberId(5)], text: 'differs' })
    const service = new MaintenanceService(etcdMember(store, { divergence }))
    const { alarms } = await service.alarm({ action: DEACTIVATE, memberID: 5n, alarm: CORRUPT })
    expect(alarms).toEqual([])
    expect((await service.alarm({ action: GET, memberID: 0n, alarm: NONE })).alarms).toEqual([{ memberID: 5n, alarm: CORRUPT }])
  })
})

it('reports the quota, and no downgrade in progress, in the status', async () => {
  const status = (quotaBytes: number) => new MaintenanceService(etcdMember(store, { quotaBytes })).status()
  expect(await status(5000)).toMatchObject({ dbSizeQuota: 5000, downgradeInfo: {} })
  expect(await status(Number.POSITIVE_INFINITY)).toMatchObject({ dbSizeQuota: 0 })
})

it('refuses to remove the last voter', async () => {
  const admin = () => Promise.reject(new BalsaError('INVALID', 'no voter would remain'))
  const service = new ClusterService(etcdMember(store, { admin }))
  await expect(service.remove({ ID: BigInt(MEMBER) })).rejects.toThrow(ETCD_ERRORS.notEnoughStarted[1])
})

it('reports success when a member removes itself, although it can no longer read', async () => {
  const service = new ClusterService(etcdMember(store, { admin: async () => ({ type: 'changed', ids: [] }) as never }))
  vi.spyOn(store, 'readWithAge').mockRejectedValue(new BalsaError('STOPPED', 'this member was removed'))
  expect(await service.remove({ ID: BigInt(MEMBER) })).toMatchObject({ members: [] })
})

it('refuses an unknown alarm action', async () => {
  const asked = new MaintenanceService(etcdMember(store)).alarm({ action: 7, memberID: 0n, alarm: AlarmType.NOSPACE })
  await expect(asked).rejects.toMatchObject({ code: GrpcCode.INVALID_ARGUMENT })
})

it('limits reflection streams, and evicts the oldest when the limit is reached', async () => {
  const service = new ReflectionService(etcdMember(store), [])
  const silent = { [Symbol.asyncIterator]: () => ({ next: () => new Promise<never>(() => undefined) }) }
  const sinks = Array.from({ length: 256 }, () => new TestSink<object>())
  const ended: string[] = []
  const [first] = sinks.map((sink, at) => service.info(silent, sink).catch((error: Error) => ended.push(`${at} ${error.message}`)))
  const brief = () => service.info((async function* () {})(), new TestSink())
  sinks[0]?.cancel(new GrpcError(GrpcCode.CANCELLED, 'gone'))
  await first
  await brief()
  await brief()
  expect(ended).toEqual(['0 gone'])
  await Promise.all([brief(), brief()])
  expect(ended).toEqual(['0 gone', '1 etcdserver: too many requests'])
})

describe('a snapshot', () => {
  it('stops reading a snapshot when its client disconnects', async () => {
    const sink = new TestSink<object>()
    const gone = new GrpcError(GrpcCode.CANCELLED, 'gone')
    let read = 0
    const snapshot = async function* () {
      for (; read < 100; read++) {
        if (read === 3) sink.cancel(gone)
        yield new Uint8Array(1000)
      }
    }
    await expect(new MaintenanceService(etcdMember(store, { snapshot })).snapshot(sink)).rejects.toBe(gone)
    expect([read, sink.messages.length]).toEqual([3, 3])
  })

  it("ends an etcd-format snapshot without its hash if the member's state diverges from the majority", async () => {
    const sink = new TestSink<object>()
    const member = etcdMember(store, {
      divergence: () => (sink.messages.length === 0 ? null : { suspect: 'this', members: [], text: 'differs' }),
      etcdSnapshot: async ({ write }) => {
        for (const remainingBytes of [1, 0]) await write(new Uint8Array(1), remainingBytes)
        return new Uint8Array(32)
      },
    })
    await expect(new MaintenanceService(member).snapshot(sink)).rejects.toMatchObject({ code: 'CORRUPT' })
    expect(sink.messages).toHaveLength(1)
  })
})

describe('a witness', () => {
  it('serves Status on a witness, and refuses calls that need data with a non-retriable error', async () => {
    const witness = new LocalStore()
    const status = witness.status()
    witness.status = () => ({ ...status, members: status.members.map((member) => ({ ...member, role: 'witness' })) })
    witness.failure = new BalsaError('UNAVAILABLE', 'this member is a witness: it holds no data')
    const service = new MaintenanceService(etcdMember(witness))
    expect(await service.status()).toMatchObject({ leader: 0x2000n, raftTerm: 7, errors: [] })
    const refused = { code: GrpcCode.FAILED_PRECONDITION, message: expect.stringContaining('witness') }
    await expect(service.defragment()).rejects.toMatchObject(refused)
    await expect(service.snapshot(new TestSink())).rejects.toMatchObject(refused)
  })
})

describe('a health or reflection stream', () => {
  it.each(['/grpc.health.v1.Health/Watch', '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo'])(
    'ends an open %s stream when the member stops',
    async (path) => {
      const member = etcdMember(store)
      const endpoint = etcdEndpoints(member).find(({ method }) => method.path === path)
      const requests = { service: '', [Symbol.asyncIterator]: () => ({ next: () => new Promise(() => {}) }) }
      const ended = endpoint?.handle(requests as never, new TestSink())
      member.stop()
      await expect(ended).rejects.toThrow(ETCD_ERRORS.stopped[1])
    },
  )
})

describe('the data file', () => {
  const serviceOver = (disk: BackendDisk): MaintenanceService => new MaintenanceService(etcdMember(new LocalStore(), { disk }))

  it("reports the data file's total and used size in Status, and shrinks the file on Defragment", async () => {
    let totalBytes = 900
    const disk: BackendDisk = {
      usedBytes: 300,
      get totalBytes() {
        return totalBytes
      },
      defragment: async () => void (totalBytes = 300),
    }
    const service = serviceOver(disk)
    expect(await service.status()).toMatchObject({ dbSize: 900, dbSizeInUse: 300 })
    expect(await service.defragment()).toEqual({})
    expect(await service.status()).toMatchObject({ dbSize: 300, dbSizeInUse: 300 })
  })

  it('fails Defragment without free space, and succeeds without effect if the backend cannot defragment', async () => {
    const error = new BalsaError('UNAVAILABLE', 'no room')
    await expect(serviceOver({ usedBytes: 1, defragment: () => Promise.reject(error) }).defragment()).rejects.toMatchObject({
      code: GrpcCode.FAILED_PRECONDITION,
      message: expect.stringContaining('no room'),
    })
    expect(await serviceOver({ usedBytes: 1 }).defragment()).toEqual({})
  })
})

describe('downgrades', () => {
  const { VALIDATE, ENABLE, CANCEL } = DowngradeRequest_DowngradeAction
  const service = (): MaintenanceService => new MaintenanceService(etcdMember(new LocalStore()))

  it("refuses downgrades with etcd's errors", () => {
    for (const action of [VALIDATE, ENABLE]) {
      for (const version of ['3.5.0', '3.5', '2.3.1-rc.0'])
        expect(() => service().downgrade({ action, version })).toThrow(ETCD_ERRORS.badDowngradeTarget[1])
      for (const version of ['', 'old', '3', '3.5.0.0'])
        expect(() => service().downgrade({ action, version })).toThrow(ETCD_ERRORS.wrongDowngradeFormat[1])
    }
    expect(() => service().downgrade({ action: CANCEL, version: '' })).toThrow(ETCD_ERRORS.noDowngrade[1])
  })
})

describe('leases', () => {
  const service = (): LeaseService => new LeaseService(etcdMember(store))

  it('grants a lease for at least 1.5 election timeouts, and generates a 63-bit ID for it', async () => {
    const { ID, TTL } = await service().grant({ TTL: 0, ID: 0n })
    expect(TTL).toBe(2)
    expect(ID).toBeGreaterThan(0n)
    const random = new SeededRandom(3)
    for (let at = 0; at < 100; at++) expect(drawLeaseId(random)).toBeLessThan(2n ** 63n)
  })

  it('refuses a lease if the ID is taken or the TTL is too long', async () => {
    await service().grant({ TTL: 10, ID: -5n })
    await expect(service().grant({ TTL: 10, ID: -5n })).rejects.toThrow(ETCD_ERRORS.leaseExists[1])
    await expect(service().grant({ TTL: 9_000_000_001, ID: 1n })).rejects.toThrow(ETCD_ERRORS.leaseTtlTooLarge[1])
  })

  it("reports a lease's remaining time and its keys", async () => {
    const elapsed = new ManualClock()
    store = new LocalStore(new KvStateMachine({ clock: elapsed }))
    await service().grant({ TTL: 10, ID: 1n })
    const key = new Uint8Array([107])
    await store.execute({
      type: 'txn',
      stamp: null,
      txn: { compares: [], success: [{ type: 'put', key, value: key, lease: 1n, previous: false }], failure: [] },
    })
    expect(await service().timeToLive({ ID: 1n, keys: true })).toMatchObject({ TTL: 10, grantedTTL: 10, keys: [key] })
    expect(await service().timeToLive({ ID: 1n, keys: false })).toMatchObject({ keys: [] })
    elapsed.advance(3500)
    expect(await service().timeToLive({ ID: 1n, keys: false })).toMatchObject({ TTL: 6 })
    expect(store.machine.appliedIndex).toBe(2)
    expect(await service().timeToLive({ ID: 2n, keys: false })).toMatchObject({ TTL: -1 })
    expect(await service().leases()).toMatchObject({ leases: [{ ID: 1n }] })
    await service().revoke({ ID: 1n })
    await expect(service().revoke({ ID: 1n })).rejects.toThrow(ETCD_ERRORS.leaseNotFound[1])
    expect(store.revision()).toBe(3)
  })

  it('reports all keys of a lease, even beyond 4 MiB', async () => {
    await service().grant({ TTL: 10, ID: 1n })
    const attach = (from: number, to: number, bytes: number): Promise<unknown> => {
      const keyOf = (at: number): Uint8Array => Buffer.from(String(from + at).padStart(bytes, '0'))
      const success = Array.from({ length: to - from }, (_, at) => ({
        type: 'put' as const,
        key: keyOf(at),
        value: new Uint8Array(0),
        lease: 1n,
        previous: false,
      }))
      return store.execute({ type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } })
    }
    for (let at = 0; at < 700; at += 100) await attach(at, at + 100, 8000)
    const answer = await service().timeToLive({ ID: 1n, keys: true })
    const { TTL, keys } = decodeLeaseTimeToLiveResponse(Buffer.concat('parts' in answer ? answer.parts : []))
    expect([TTL, keys.length]).toEqual([10, 700])
    expect(await service().timeToLive({ ID: 1n, keys: false })).toMatchObject({ TTL: 10, keys: [] })
  })

  it('keeps a lease keep-alive stream open across a leader change, and ends it when the member stops', async () => {
    await service().grant({ TTL: 10, ID: 1n })
    const member = etcdMember(store)
    const sink = new TestSink<{ readonly TTL?: number | undefined }>()
    const lost = vi.spyOn(store, 'execute').mockRejectedValueOnce(new BalsaError('LEADERSHIP_LOST', 'another member leads'))
    const requests = (async function* () {
      yield { ID: 1n }
      await new Promise(() => {})
    })()
    const stream = new LeaseService(member).keepAlive(requests, sink)
    expect(await sink.count(1)).toMatchObject([{ TTL: 10 }])
    expect(lost).toHaveBeenCalledTimes(2)
    member.stop()
    await expect(stream).rejects.toThrow(ETCD_ERRORS.stopped[1])
  })

  it('responds to lease keep-alives in order, with TTL 0 for an expired lease', async () => {
    await service().grant({ TTL: 10, ID: 1n })
    const sink = new TestSink<{ readonly TTL?: number | undefined; readonly ID?: bigint | undefined }>()
    await service().keepAlive(
      (async function* () {
        yield { ID: 1n }
        yield { ID: 2n }
        yield { ID: 1n }
      })(),
      sink,
    )
    expect(sink.messages.map(({ ID, TTL }) => [ID, TTL])).toEqual([
      [1n, 10],
      [2n, 0],
      [1n, 10],
    ])
  })
})
