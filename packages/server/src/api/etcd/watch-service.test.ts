import { beforeEach, describe, expect, it, vi } from 'vitest'
import { type AuthChange, ROOT, type WatchDelivery } from '@balsa/machine/internal'
import {
  decodeWatchRequest,
  encodeWatchRequest,
  type WatchCreateRequestInit,
  type WatchRequest,
  type WatchResponseInit,
} from '@balsa/proto/etcdserverpb'
import { BalsaError, type ManualClock } from '@balsa/raft'
import { GuardedStore, type MemberStore } from '@balsa/service/internal'
import { Authenticator } from '../../auth/authenticator.js'
import { GrpcCode, GrpcError } from '../../transport/grpc/status.js'
import { etcdMember, LocalStore } from './local-store.test-support.js'
import type { EtcdMember } from './member.js'
import { TestSink } from './sink.test-support.js'
import { WatchService } from './watch-service.js'

const b = (text: string): Uint8Array => new TextEncoder().encode(text)
const t = (bytes: Uint8Array | undefined): string => new TextDecoder().decode(bytes)

/** One client and its stream. */
class Client {
  readonly sink = new TestSink<WatchResponseInit>()
  readonly ended: Promise<unknown>
  #requests: WatchRequest[] = []
  #wake: () => void = () => {}
  #finished = false

  constructor(member: EtcdMember) {
    this.ended = new WatchService(member).watch(this.#iterate(), this.sink).catch((error: unknown) => error)
  }

  create(request: WatchCreateRequestInit): this {
    return this.#push(decodeWatchRequest(encodeWatchRequest({ requestUnion: { case: 'createRequest', value: request } })))
  }

  cancel(watchId: bigint): this {
    return this.#push({ requestUnion: { case: 'cancelRequest', value: { watchId } } })
  }

  progress(): this {
    return this.#push({ requestUnion: { case: 'progressRequest', value: {} } })
  }

  finish(): this {
    this.#finished = true
    this.#wake()
    return this
  }

  #push(request: WatchRequest): this {
    this.#requests.push(request)
    this.#wake()
    return this
  }

  async *#iterate(): AsyncGenerator<WatchRequest, void, undefined> {
    for (;;) {
      const next = this.#requests.shift()
      if (next !== undefined) yield next
      else if (this.#finished) return
      else await new Promise<void>((resolve) => (this.#wake = resolve))
    }
  }
}

/** Makes the client read again, and lets pending work run. */
function readAgain({ sink }: Client): Promise<void> {
  sink.read()
  return haveTurns()
}

async function haveTurns(): Promise<void> {
  for (let left = 10; left > 0; left--) {
    await new Promise((resolve) => setImmediate(resolve))
    ;(member.clock as ManualClock).advance(0)
  }
}

/** Summarizes a response as `id rev key=value -key`. */
const shown = ({ watchId, header, created, canceled, events = [], compactRevision, fragment }: WatchResponseInit): string => {
  const changes = events.map(({ type, kv }) => (type === 1 ? `-${t(kv?.key)}` : `${t(kv?.key)}=${t(kv?.value)}`))
  const words = [
    created ? 'created' : '',
    canceled ? 'canceled' : '',
    compactRevision ? `compacted ${compactRevision}` : '',
    fragment ? 'more' : '',
  ]
  return [watchId, `r${header?.revision}`, ...words.filter((word) => word !== ''), ...changes].join(' ')
}

let store: LocalStore
let member: EtcdMember
let clients: Client[]

const client = (): Client => {
  const made = new Client(member)
  clients.push(made)
  return made
}
const bound = (of: LocalStore): Omit<MemberStore, 'watches'> => ({
  clusterId: of.clusterId,
  memberId: of.memberId,
  term: () => of.term(),
  revision: () => of.revision(),
  readWithAge: (query, options) => of.readWithAge(query, options),
  execute: (command) => of.execute(command),
  status: () => of.status(),
})
const put = (key: string, value: string) => store.execute({ type: 'put', stamp: null, key: b(key), value: b(value) })
const remove = (key: string) => store.execute({ type: 'delete', stamp: null, key: b(key) })
const seen = async (from: Client, count: number): Promise<string[]> => (await from.sink.count(count)).map(shown)
const ALL = { key: b('\0'), rangeEnd: b('\0') }

beforeEach(() => {
  store = new LocalStore()
  member = etcdMember(store)
  clients = []
  return async () => {
    for (const { sink, ended } of clients) {
      sink.cancel(new GrpcError(GrpcCode.CANCELLED, 'gone'))
      await ended
    }
    expect(store.watches.size).toBe(0)
  }
})

describe('a watch', () => {
  it('confirms a watch before sending its events, and then sends later changes', async () => {
    await put('a', '1')
    const one = client().create({ key: b('a') })
    await one.sink.count(1)
    await put('a', '2')
    await put('b', '3')
    await remove('a')
    expect(await seen(one, 3)).toEqual(['0 r2 created', '0 r3 a=2', '0 r5 -a'])
  })

  it('replays history from a start revision, with the current revision in the headers', async () => {
    await put('a', '1')
    await put('a', '2')
    const one = client().create({ key: b('a'), startRevision: 2 })
    const [created, events] = await seen(one, 2)
    expect([created, events]).toEqual(['0 r3 created', '0 r3 a=1 a=2'])
  })

  it('includes the previous pair on request, applies filters, and sends no empty responses', async () => {
    await put('a', '1')
    const one = client()
      .create({ ...ALL, prevKv: true })
      .create({ ...ALL, filters: [0] })
      .create({ ...ALL, filters: [1] })
    await one.sink.count(3)
    await put('a', '2')
    await one.sink.count(5)
    await remove('a')
    const sent = (await seen(one, 7)).slice(3).sort()
    expect(sent).toEqual(['0 r3 a=2', '0 r4 -a', '1 r4 -a', '2 r3 a=2'])
    const first = one.sink.messages.find(({ watchId, events }) => watchId === 0n && (events?.length ?? 0) > 0)
    expect(t(first?.events?.[0]?.prevKv?.value)).toBe('1')
  })

  it('starts a watch at a future revision', async () => {
    const one = client().create({ ...ALL, startRevision: 3 })
    await one.sink.count(1)
    await put('a', '1')
    await put('a', '2')
    expect(await seen(one, 2)).toEqual(['0 r1 created', '0 r3 a=2'])
  })

  it('ends a cancelled watch, and does not respond to the cancellation of an unknown ID', async () => {
    const one = client()
      .create(ALL)
      .cancel(9n)
      .cancel(0n)
      .create({ ...ALL, watchId: 7n })
    expect(await seen(one, 3)).toEqual(['0 r1 created', '0 r1 canceled', '7 r1 created'])
  })

  it('keeps the watch ID that the client chose, even a full 64-bit ID', async () => {
    const id = 2n ** 63n - 1n
    const one = client()
      .create({ ...ALL, watchId: id })
      .cancel(id)
      .create({ ...ALL, watchId: -id })
    expect(await seen(one, 3)).toEqual([`${id} r1 created`, `${id} r1 canceled`, `${-id} r1 created`])
  })

  it('confirms and then cancels a watch that starts before the compacted revision, but serves a watch from that revision', async () => {
    for (const value of ['1', '2', '3']) await put('a', value)
    await store.execute({ type: 'compact', stamp: null, revision: 3 })
    const one = client().create({ ...ALL, startRevision: 2 })
    expect(await seen(one, 2)).toEqual(['0 r4 created', '0 r0 canceled compacted 3'])
    const other = client().create({ ...ALL, startRevision: 3 })
    expect(await seen(other, 2)).toEqual(['0 r4 created', '0 r4 a=2 a=3'])
  })

  it('refuses an invalid watch with ID -1 and a reason, and keeps the stream open', async () => {
    const one = client()
      .create({ key: b('b'), rangeEnd: b('a') })
      .create({ ...ALL, watchId: 5n })
      .create({ ...ALL, watchId: 5n })
      .create({ ...ALL, startRevision: -1 })
      .create(ALL)
    expect(await seen(one, 5)).toEqual([
      '-1 r1 created canceled',
      '5 r1 created',
      '-1 r1 created canceled',
      '-1 r1 created canceled',
      '0 r1 created',
    ])
    expect(one.sink.messages.map(({ cancelReason }) => cancelReason ?? '')).toEqual([
      'mvcc: watcher range is empty',
      '',
      'mvcc: duplicate watch ID provided on the WatchStream',
      'etcdserver: mvcc: required revision has been compacted',
      '',
    ])
  })

  it('refuses a watch in one response if the user may not read the keys, with the text that clients match', async () => {
    const { guard } = store.machine
    const change = (made: AuthChange) => store.execute({ type: 'auth', change: made, user: ROOT })
    for (const user of [ROOT, 'ann']) await change({ type: 'addUser', user, passwordHash: new Uint8Array(0) })
    await change({ type: 'grantRole', user: ROOT, role: ROOT })
    await change({ type: 'enable', secret: new Uint8Array(32) })
    member = etcdMember(new GuardedStore({ store, guard, principal: 'ann' }), { principal: 'ann' })
    const one = client().create(ALL)
    await one.sink.count(1)
    await change({ type: 'setPassword', user: 'ann', passwordHash: new Uint8Array(0) })
    one.create(ALL)
    expect(await seen(one, 2)).toEqual(['-1 r1 created canceled', '-1 r1 created canceled'])
    expect(one.sink.messages.map(({ cancelReason }) => cancelReason)).toEqual([
      'rpc error: code = PermissionDenied desc = etcdserver: permission denied',
      'rpc error: code = Unauthenticated desc = etcdserver: invalid auth token',
    ])
  })

  it('accepts a watch whose permission was just granted through another member', async () => {
    const { guard } = store.machine
    const auth = (change: AuthChange) => ({ type: 'auth', change, user: ROOT }) as const
    for (const user of [ROOT, 'ann']) await store.execute(auth({ type: 'addUser', user, passwordHash: new Uint8Array(0) }))
    await store.execute(auth({ type: 'grantRole', user: ROOT, role: ROOT }))
    await store.execute(auth({ type: 'enable', secret: new Uint8Array(32) }))
    const authenticator = new Authenticator({ guard, clusterId: 1, catchUp: () => store.hear() })
    member = etcdMember(new GuardedStore({ store, guard, principal: 'ann' }), { guard, authenticator, principal: 'ann' })
    store.late = [auth({ type: 'grantRole', user: 'ann', role: ROOT })]
    expect(await seen(client().create(ALL), 1)).toEqual(['0 r1 created'])
  })

  it('keeps a watch open after its client closes the request stream', async () => {
    const one = client().create(ALL).finish()
    await one.sink.count(1)
    await put('a', '1')
    expect(await seen(one, 2)).toEqual(['0 r1 created', '0 r2 a=1'])
  })
})

describe('a revision that is larger than a message', () => {
  const large = async (): Promise<void> => {
    const value = new Uint8Array(400 * 1024)
    for (let at = 0; at < 8; at++) await store.execute({ type: 'put', stamp: null, key: b(`k${at}`), value })
    const operation = { type: 'delete', ...ALL, previous: false } as const
    await store.execute({ type: 'txn', stamp: null, txn: { compares: [], success: [operation], failure: [] } })
  }

  it('sends an oversized revision in fragments on request, and otherwise in one message', async () => {
    await large()
    const request = { ...ALL, startRevision: 10, prevKv: true }
    const parts = client().create({ ...request, fragment: true })
    await haveTurns()
    await parts.sink.count(5)
    const messages = parts.sink.messages.slice(1)
    expect(messages.map(({ fragment }) => fragment)).toEqual([true, true, true, false])
    expect(messages.flatMap(({ events = [] }) => events)).toHaveLength(8)
    const whole = client().create(request)
    await haveTurns()
    expect((await whole.sink.count(2))[1]?.events).toHaveLength(8)
  })

  it('encodes an oversized revision over several time slices, and sends it before handling a cancellation', async () => {
    await large()
    const turns = vi.spyOn(member.turns, 'next')
    const one = client().create({ ...ALL, startRevision: 10, prevKv: true })
    await one.sink.count(1)
    one.cancel(0n).create({ key: b('x') })
    await haveTurns()
    expect(turns.mock.calls.length).toBeGreaterThanOrEqual(7)
    const messages = await one.sink.count(4)
    expect(messages.map(({ events, canceled }) => canceled || events?.length)).toEqual([undefined, 8, true, undefined])
  })

  it('drops an oversized revision and ends the watch if the revision is compacted during encoding', async () => {
    const deliveries: WatchDelivery[] = [
      { type: 'events', revision: 9, events: [], bytes: 1, passedBytes: 0, more: true },
      { type: 'compacted', compactedRevision: 7 },
    ]
    const watcher = { position: 0, pull: () => deliveries.shift() ?? null, close: () => undefined }
    vi.spyOn(store.watches, 'open').mockReturnValueOnce(watcher)
    const one = client().create(ALL)
    await haveTurns()
    expect(await seen(one, 2)).toEqual(['0 r1 created', '0 r0 canceled compacted 7'])
  })

  it('sends no other response between fragments, because clients join consecutive fragments', async () => {
    const one = client()
      .create({ ...ALL, startRevision: 10, prevKv: true, fragment: true })
      .create({ key: b('other') })
    await one.sink.count(2)
    one.sink.stuck = true
    await large()
    await one.sink.count(3)
    await put('other', '1')
    one.create({ key: b('x') })
    await new Promise((resolve) => setImmediate(resolve))
    await readAgain(one)
    const sent = (await one.sink.count(8)).map(
      ({ watchId, fragment, created }) => `${watchId}${fragment ? ' part' : ''}${created ? ' created' : ''}`,
    )
    expect(sent.slice(2, 5)).toEqual(['0 part', '0 part', '0'])
    expect(sent.slice(5).sort()).toEqual(['0', '1', '2 created'])
  })
})

describe('progress', () => {
  it('does not report progress ahead of events that are held back while the state is replaced', async () => {
    const one = client().create(ALL)
    await one.sink.count(1)
    one.sink.stuck = true
    for (const key of ['a', 'b']) {
      await put(key, '1')
      await haveTurns()
    }
    store.watches.replacing()
    await readAgain(one)
    one.progress()
    await haveTurns()
    store.watches.restored()
    await haveTurns()
    expect(await seen(one, 4)).toEqual(['0 r1 created', '0 r2 a=1', '0 r3 b=1', '-1 r3'])
  })

  it('reports progress for the whole stream on request, once every watch has caught up', async () => {
    await put('a', '1')
    const one = client()
      .create({ ...ALL, startRevision: 1 })
      .create({ key: b('x') })
      .progress()
    const sent = await seen(one, 4)
    expect([...sent.slice(0, 3)].sort()).toEqual(['0 r2 a=1', '0 r2 created', '1 r2 created'])
    expect(sent[3]).toBe('-1 r2')
  })

  it('reports progress without polling up-to-date watches, and delays it for a watch that starts at a future revision', async () => {
    const { watches } = store
    let polls = 0
    const counted: MemberStore['watches'] = {
      get revision() {
        return watches.revision
      },
      get areCaughtUp() {
        return watches.areCaughtUp
      },
      open: (request, onReady) => {
        const watcher = watches.open(request, onReady)
        const position = (): number => {
          polls += 1
          return watcher.position
        }
        return Object.defineProperty({ position: 0, pull: watcher.pull, close: watcher.close }, 'position', { get: position })
      },
    }
    member = etcdMember({ ...bound(store), watches: counted })
    const one = client()
    for (let at = 0; at < 10; at++) one.create({ key: b(`k${at}`) })
    expect((await seen(one.progress(), 11)).at(-1)).toBe('-1 r1')
    expect(polls).toBe(0)
    one.create({ key: b('x'), startRevision: 3 }).progress()
    await one.sink.count(12)
    for (const value of ['1', '2']) {
      expect(one.sink.messages.length).toBe(12)
      await put('a', value)
      ;(member.clock as ManualClock).advance(100)
    }
    expect((await seen(one, 13)).at(-1)).toBe('-1 r3')
  })

  it('reports progress periodically to an idle watch that requested it', async () => {
    const one = client().create({ key: b('x'), progressNotify: true })
    await one.sink.count(1)
    await put('a', '1')
    ;(member.clock as ManualClock).advance(600_000)
    expect(await seen(one, 2)).toEqual(['0 r1 created', '0 r2'])
  })
})

describe('a client that does not read', () => {
  it('sends nothing more to a stalled client until it reads, and then sends every event in order', async () => {
    const one = client().create(ALL)
    await one.sink.count(1)
    one.sink.stuck = true
    for (let at = 0; at < 50; at++) await put('a', String(at))
    expect(one.sink.messages.length).toBeLessThanOrEqual(2)
    await readAgain(one)
    await put('end', '')
    for (let count = 3; !(await seen(one, 2)).some((text) => text.includes('end=')); count++) await one.sink.count(count)
    const values = one.sink.messages.flatMap(({ events = [] }) => events.map(({ kv }) => t(kv?.value)))
    expect(values).toEqual([...Array.from({ length: 50 }, (_, at) => String(at)), ''])
  })

  it('resumes each stalled stream in its own time slice, because thousands may resume at once', async () => {
    const all = Array.from({ length: 20 }, () => client().create(ALL))
    for (const { sink } of all) await sink.count(1)
    for (const { sink } of all) sink.stuck = true
    for (const key of ['a', 'b']) await put(key, '1')
    for (const { sink } of all) await sink.count(2)
    const sent = (): number => all.reduce((count, { sink }) => count + sink.messages.length, 0)
    for (const { sink } of all) sink.read()
    for (let turn = 0; turn <= all.length; turn++) {
      await new Promise((resolve) => setImmediate(resolve))
      expect(sent()).toBe(2 * all.length + turn)
      ;(member.clock as ManualClock).step()
    }
  })
})

describe('a client that creates many watches', () => {
  const turn = () => new Promise((resolve) => setImmediate(resolve))

  it("creates a client's many watches in batches, and yields to the event loop in between", async () => {
    const one = client()
    for (let count = 0; count < 1000; count++) one.create(ALL)
    for (let count = 100; count <= 1000; count += 100) {
      await turn()
      expect(one.sink.messages.length).toBe(count)
      ;(member.clock as ManualClock).step()
    }
  })

  it('stops responding to create requests until the client reads its queued responses', async () => {
    const one = client().create(ALL)
    await one.sink.count(1)
    Object.assign(one.sink, { stuck: true, unreadBytes: 100_000 })
    for (let count = 0; count < 10; count++) one.create(ALL)
    await turn()
    expect(one.sink.messages.length).toBe(2)
    one.sink.read()
    await one.sink.count(11)
  })

  it('refuses new watches at the watch limit, and keeps the stream open', async () => {
    const open = (): never => {
      throw new BalsaError('OVERLOADED', 'too many watches')
    }
    member = etcdMember({ ...bound(store), watches: { revision: 1, areCaughtUp: true, open } })
    const messages = await client().create(ALL).create(ALL).sink.count(2)
    expect(messages).toEqual(
      [1, 2].map(() => expect.objectContaining({ watchId: -1n, canceled: true, cancelReason: 'etcdserver: too many requests' })),
    )
  })
})

describe('a client that is far behind', () => {
  it('sends a lagging client one small batch per time slice, however fast it reads', async () => {
    for (let at = 0; at < 50; at++) await put('a', String(at).padEnd(10_000))
    const one = client().create({ ...ALL, startRevision: 2 })
    const sent = (): number => one.sink.messages.reduce((sum, { events = [] }) => sum + events.length, 0)
    await one.sink.count(2)
    for (let before = 0; before < 50; before = sent()) {
      await new Promise((resolve) => setImmediate(resolve))
      expect(sent() - before).toBeLessThan(10)
      ;(member.clock as ManualClock).step()
    }
    expect(one.sink.messages.flatMap(({ events = [] }) => events.map(({ kv }) => Number(t(kv?.value))))).toEqual([...Array(50).keys()])
  })
})

describe('a watch stream', () => {
  it('ends the stream with UNAVAILABLE, without crashing the process, if the history cannot be read', async () => {
    const { watches } = store
    const broken: MemberStore['watches'] = {
      revision: 1,
      areCaughtUp: true,
      open: (request, onReady) => {
        const watcher = watches.open(request, onReady)
        const pull = (): never => {
          throw new BalsaError('IO_ERROR', 'the disk is gone')
        }
        return { position: 1, pull, close: () => watcher.close() }
      },
    }
    member = etcdMember({ ...bound(store), watches: broken })
    const one = client().create(ALL)
    expect(await one.ended).toMatchObject({ code: GrpcCode.UNAVAILABLE, message: 'etcdserver: server stopped' })
  })

  it('leaves no watcher behind if the stream ends with create requests pending', async () => {
    const one = client()
    for (let at = 0; at < 300; at++) one.create(ALL)
    await one.sink.count(1)
    member.stop()
    await one.ended
    await haveTurns()
    expect(store.watches.size).toBe(0)
  })

  it('ends the watch stream when the member stops', async () => {
    const one = client().create(ALL)
    await one.sink.count(1)
    member.stop()
    expect(await one.ended).toMatchObject({ code: GrpcCode.UNAVAILABLE, message: 'etcdserver: server stopped' })
  })
})
