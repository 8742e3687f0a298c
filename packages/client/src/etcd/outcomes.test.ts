/**
 * Tests the outcome that a caller sees under faults. The key rule: a write that may have been applied is never reported as refused, and is
 * never sent twice.
 */
import { getEventListeners } from 'node:events'
import {
  AuthService,
  encodePutResponse,
  encodeRangeResponse,
  encodeTxnResponse,
  KVService,
  type TxnRequest,
} from '@balsa/proto/etcdserverpb'
import { BalsaError, SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { GrpcCode } from '@balsa/proto/grpc-code'
import { EtcdClient } from './etcd-client.js'
import { HEADER, requestOf, ScriptedEtcd, type ScriptedStream } from './scripted-etcd.test-support.js'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const PUT_DONE = encodePutResponse({ header: HEADER(2) })
const codeOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'no error',
    (error: unknown) => (error instanceof BalsaError ? error.code : String(error)),
  )

/** Handles the first request with `treat`, and responds normally to the rest. */
function firstOnly(etcd: ScriptedEtcd, treat: (stream: ScriptedStream) => void, answer = PUT_DONE): void {
  etcd.react = (stream) => {
    if (etcd.log.length === 1) treat(stream)
    else stream.answer(answer)
  }
}

describe('a write', () => {
  it('sends a write to the next endpoint when the first cannot be reached', async () => {
    const etcd = new ScriptedEtcd()
    etcd.down.add('a:1')
    etcd.react = (stream) => stream.answer(PUT_DONE)
    const done = await etcd.settle(etcd.store().put('a', '1'))
    expect([done.version, done.revision, etcd.log]).toEqual([1, 2, ['b:1 Put']])
  })

  it('does not send a write on an idle connection, which a proxy may have forgotten', async () => {
    const etcd = new ScriptedEtcd()
    const store = etcd.store()
    const sessions: ScriptedStream['session'][] = []
    etcd.react = (stream) => {
      sessions.push(stream.session)
      stream.answer(PUT_DONE)
    }
    for (const idleMs of [0, 5000, 60_000]) {
      await etcd.clock.advanceAsync(idleMs)
      await etcd.settle(store.put('a', '1'))
    }
    expect(sessions.map((session) => sessions.indexOf(session))).toEqual([0, 0, 2])
  })

  it('retries a write that certainly had no effect', async () => {
    for (const treat of [
      (stream: ScriptedStream) => stream.reset('refused stream', true),
      (stream: ScriptedStream) => stream.status(GrpcCode.UNAVAILABLE, 'etcdserver: no leader'),
      (stream: ScriptedStream) => stream.status(GrpcCode.RESOURCE_EXHAUSTED, 'etcdserver: too many requests'),
    ]) {
      const etcd = new ScriptedEtcd()
      firstOnly(etcd, treat)
      expect((await etcd.settle(etcd.store().put('a', '1'))).revision).toBe(2)
      expect(etcd.log.length).toBe(2)
    }
  })

  it('rejects a write with OUTCOME_UNKNOWN, without a retry, if it may have been applied', async () => {
    for (const treat of [
      (stream: ScriptedStream) => stream.reset('connection reset', false),
      (stream: ScriptedStream) => stream.session.break('connection reset'),
      (stream: ScriptedStream) => stream.status(GrpcCode.UNAVAILABLE, 'etcdserver: leader changed'),
      (stream: ScriptedStream) => stream.status(GrpcCode.UNAVAILABLE, 'etcdserver: request timed out'),
      (stream: ScriptedStream) => stream.status(GrpcCode.RESOURCE_EXHAUSTED, 'etcdserver: mvcc: database space exceeded'),
      (stream: ScriptedStream) => stream.answer(Uint8Array.of(0xff)),
      (stream: ScriptedStream) => stream.status(GrpcCode.OK),
    ]) {
      const etcd = new ScriptedEtcd()
      firstOnly(etcd, treat)
      const store = etcd.store()
      expect(await etcd.settle(codeOf(store.put('a', '1')))).toBe('OUTCOME_UNKNOWN')
      expect(etcd.log).toEqual(['a:1 Put'])
      await etcd.settle(store.close())
      expect(etcd.clock.pending).toBe(0)
    }
  })

  it('fails over if the login times out, and refuses the write if the password is wrong', async () => {
    const login = { user: 'ann', password: 'secret' }
    for (const treat of [
      (stream: ScriptedStream) => stream.status(GrpcCode.UNAVAILABLE, 'etcdserver: request timed out'),
      (stream: ScriptedStream) => stream.reset('connection reset', false),
    ]) {
      const etcd = new ScriptedEtcd()
      firstOnly(etcd, treat)
      expect((await etcd.settle(etcd.store({ login }).put('a', '1'))).revision).toBe(2)
      expect(etcd.log).toEqual(['a:1 Authenticate', 'b:1 Authenticate', 'b:1 Put'])
    }
    const etcd = new ScriptedEtcd()
    const wrong = 'etcdserver: authentication failed, invalid user ID or password'
    etcd.react = (stream) => stream.status(GrpcCode.INVALID_ARGUMENT, wrong)
    expect(await etcd.settle(codeOf(etcd.store({ login }).put('a', '1')))).toBe('UNAUTHENTICATED')
    expect(etcd.log).toEqual(['a:1 Authenticate'])
  })

  it("rejects a write with the code that matches etcd's error message", async () => {
    const etcd = new ScriptedEtcd()
    firstOnly(etcd, (stream) => stream.status(GrpcCode.NOT_FOUND, 'etcdserver: requested lease not found'))
    expect(await etcd.settle(codeOf(etcd.store().put('a', '1')))).toBe('LEASE_NOT_FOUND')
  })

  it('ends a write at its deadline with OUTCOME_UNKNOWN if it was sent, and DEADLINE otherwise', async () => {
    const etcd = new ScriptedEtcd()
    const store = etcd.store({ deadlineMs: 3000 })
    expect(await etcd.settle(codeOf(store.put('a', '1')))).toBe('OUTCOME_UNKNOWN')
    expect(etcd.log).toEqual(['a:1 Put'])
    const unreachable = new ScriptedEtcd()
    unreachable.down.add('a:1').add('b:1')
    expect(await unreachable.settle(codeOf(unreachable.store({ deadlineMs: 3000 }).put('a', '1')))).toBe('DEADLINE')
    const unresponsive = new ScriptedEtcd()
    unresponsive.mute.add('a:1').add('b:1')
    expect(await unresponsive.settle(codeOf(unresponsive.store({ deadlineMs: 9000 }).put('a', '1')))).toBe('DEADLINE')
    expect(new Set(unresponsive.sessions.map(({ endpoint }) => endpoint))).toEqual(new Set(['a:1', 'b:1']))
  })

  it('ends a sent write with OUTCOME_UNKNOWN when its signal aborts', async () => {
    const etcd = new ScriptedEtcd()
    const controller = new AbortController()
    const sent = codeOf(etcd.store().put('a', '1', { signal: controller.signal }))
    await etcd.pass(10)
    controller.abort()
    expect([await etcd.settle(sent), etcd.log]).toEqual(['OUTCOME_UNKNOWN', ['a:1 Put']])
  })

  it('ends a write that has no deadline when its connection is dead', async () => {
    const etcd = new ScriptedEtcd()
    etcd.react = () => etcd.mute.add('a:1')
    const put = codeOf(etcd.store({ deadlineMs: Number.POSITIVE_INFINITY }).put('a', '1'))
    await etcd.pass(30_000)
    expect([await etcd.settle(put), etcd.pings, etcd.sessions[0]?.over]).toEqual(['OUTCOME_UNKNOWN', 1, true])
  })
})

describe('a read-only transaction', () => {
  it('retries a read-only transaction on another server when its response is lost', async () => {
    for (const treat of [
      (stream: ScriptedStream) => stream.reset('connection reset', false),
      (stream: ScriptedStream) => stream.status(GrpcCode.UNAVAILABLE, 'etcdserver: leader changed'),
      (stream: ScriptedStream) => stream.status(GrpcCode.OK),
    ]) {
      const etcd = new ScriptedEtcd()
      firstOnly(etcd, treat, encodeTxnResponse({ header: HEADER(5), succeeded: true }))
      const read = await etcd.settle(etcd.store().transaction({ compare: [{ key: 'a', version: 1 }] }))
      expect([read, etcd.log]).toEqual([{ succeeded: true, revision: 5, results: [] }, ['a:1 Txn', 'b:1 Txn']])
    }
  })
})

describe('an append', () => {
  const pair = (value: string, modRevision: number) => ({
    key: bytes('a'),
    value: bytes(value),
    createRevision: 2,
    modRevision,
    version: modRevision - 1,
  })
  const rangeIn = (value: string, modRevision: number) =>
    ({ response: { case: 'responseRange', value: { kvs: [pair(value, modRevision)], count: 1 } } }) as const
  const putIn = { response: { case: 'responsePut', value: { prevKv: pair('xy', 3) } } } as const

  it('retries an append while other writers change the key', async () => {
    const etcd = new ScriptedEtcd()
    const requests: TxnRequest[] = []
    etcd.react = (stream, message) => {
      const txn = requestOf('Txn', stream, message)
      if (txn === null) return
      requests.push(txn)
      if (requests.length === 1)
        return stream.answer(encodeTxnResponse({ header: HEADER(2), succeeded: true, responses: [rangeIn('x', 2)] }))
      if (requests.length === 2)
        return stream.answer(encodeTxnResponse({ header: HEADER(3), succeeded: false, responses: [rangeIn('xy', 3)] }))
      const inner = { response: { case: 'responseTxn', value: { succeeded: true, responses: [putIn] } } } as const
      stream.answer(encodeTxnResponse({ header: HEADER(4), succeeded: true, responses: [inner] }))
    }
    const done = await etcd.settle(etcd.store().append('a', 'z'))
    expect([done.revision, done.version, done.createRevision, done.valueBytes, done.previous?.modRevision]).toEqual([4, 3, 2, 3, 3])
    expect(requests.slice(1).map(({ compare }) => compare[0]?.targetUnion)).toEqual([
      { case: 'modRevision', value: 2 },
      { case: 'modRevision', value: 3 },
    ])
    const inner = requests[2]?.success[0]?.request
    const put = inner?.case === 'requestTxn' ? inner.value.success[0]?.request : null
    expect(put?.case === 'requestPut' && [new TextDecoder().decode(put.value.value), put.value.ignoreLease]).toEqual(['xyz', true])
  })

  it('applies an append once, even if its initial read is slow', async () => {
    const etcd = new ScriptedEtcd()
    let made = 0
    etcd.react = (stream, message) => {
      const txn = requestOf('Txn', stream, message)
      const readResponse = encodeTxnResponse({ header: HEADER(2), succeeded: true, responses: [rangeIn('x', 2)] })
      if (txn?.compare.length === 0) return void etcd.clock.setTimer(3000, () => stream.answer(readResponse))
      made += 1
      const inner = { response: { case: 'responseTxn', value: { succeeded: true, responses: [putIn] } } } as const
      stream.answer(encodeTxnResponse({ header: HEADER(4), succeeded: true, responses: [inner] }))
    }
    const store = etcd.store()
    await etcd.settle(store.append('a', 'z'))
    await etcd.pass(20_000)
    expect([made, etcd.log]).toEqual([1, ['a:1 Txn', 'b:1 Txn']])
  })

  it('refuses an append that fails while reading, and reports OUTCOME_UNKNOWN if it fails while writing', async () => {
    for (const [broken, code] of [
      [1, 'DEADLINE'],
      [2, 'OUTCOME_UNKNOWN'],
    ] as const) {
      const etcd = new ScriptedEtcd()
      etcd.react = (stream) => {
        if (etcd.log.length >= broken) stream.reset('connection reset', false)
        else stream.answer(encodeTxnResponse({ header: HEADER(2), succeeded: true, responses: [rangeIn('x', 2)] }))
      }
      expect(await etcd.settle(codeOf(etcd.store({ deadlineMs: 2000 }).append('a', 'z')))).toBe(code)
      if (broken === 2) expect(etcd.log.length).toBe(2)
    }
  })
})

it('leaves no stream or timer behind when a request cannot be encoded', async () => {
  const etcd = new ScriptedEtcd()
  const client = EtcdClient.open({ endpoints: ['a:1'], dialer: etcd, clock: etcd.clock, random: new SeededRandom(1) })
  // A JavaScript caller can pass the wrong type.
  const wrong = { lease: 5 as never }
  await expect(client.call(KVService.methods.Put, wrong)).rejects.toThrow(TypeError)
  await expect(client.stream(KVService.methods.Put, wrong)[Symbol.asyncIterator]().next()).rejects.toThrow(TypeError)
  expect([etcd.sessions.length, etcd.clock.pending]).toEqual([0, 0])
})

it('delivers no more stream messages after an abort has discarded the buffered messages', async () => {
  const etcd = new ScriptedEtcd()
  const client = EtcdClient.open({ endpoints: ['a:1'], dialer: etcd, clock: etcd.clock, random: new SeededRandom(1) })
  const controller = new AbortController()
  let send = (_revision: number): void => undefined
  etcd.react = (stream) => {
    send = (revision) => stream.reply(encodePutResponse({ header: HEADER(revision) }))
    send(1)
    send(2)
  }
  const answers = client.stream(KVService.methods.Put, {}, { signal: controller.signal })[Symbol.asyncIterator]()
  expect(await etcd.settle(answers.next())).toMatchObject({ value: { header: { revision: 1 } } })
  await etcd.pass(10)
  controller.abort()
  send(3)
  await etcd.pass(10)
  expect(await etcd.settle(codeOf(answers.next()))).toBe('ABORTED')
})

describe('a read', () => {
  const FOUND = encodeRangeResponse({
    header: HEADER(2),
    kvs: [{ key: bytes('a'), value: bytes('1'), createRevision: 2, modRevision: 2, version: 1 }],
    count: 1,
  })

  it('retries a read on another server after a failure or a timeout', async () => {
    for (const treat of [
      (stream: ScriptedStream) => stream.reset('connection reset', false),
      (stream: ScriptedStream) => stream.session.break('connection reset'),
      (stream: ScriptedStream) => stream.status(GrpcCode.UNAVAILABLE, 'etcdserver: leader changed'),
      () => undefined,
    ]) {
      const etcd = new ScriptedEtcd()
      firstOnly(etcd, treat, FOUND)
      expect((await etcd.settle(etcd.store().get('a')))?.text()).toBe('1')
      expect(etcd.log).toEqual(['a:1 Range', 'b:1 Range'])
    }
  })

  it('retries reads of users and roles on another server', async () => {
    for (const name of ['UserList', 'UserGet', 'RoleList', 'RoleGet'] as const) {
      const etcd = new ScriptedEtcd()
      firstOnly(etcd, (stream) => stream.reset('connection reset', false), new Uint8Array(0))
      const client = EtcdClient.open({ endpoints: ['a:1', 'b:1'], dialer: etcd, clock: etcd.clock, random: new SeededRandom(1) })
      await etcd.settle(client.call<object, object>(AuthService.methods[name], {}))
      expect(etcd.log).toEqual([`a:1 ${name}`, `b:1 ${name}`])
    }
  })

  it('rejects a read with MALFORMED if the response is invalid', async () => {
    const etcd = new ScriptedEtcd()
    etcd.react = (stream) => stream.answer(encodeRangeResponse({ count: 1 }))
    expect(await etcd.settle(codeOf(etcd.store().get('a')))).toBe('MALFORMED')
  })

  it('fetches all pages of a range at one revision', async () => {
    const etcd = new ScriptedEtcd()
    const requests: (readonly [string, number, number])[] = []
    const value = new Uint8Array(20_000)
    etcd.react = (stream, message) => {
      const range = requestOf('Range', stream, message)
      if (range === null) return
      const from = new TextDecoder().decode(range.key)
      requests.push([from, range.revision, range.limit])
      const start = from === 'k' ? 0 : Number(from.slice(1, 4)) + 1
      const kvs = Array.from({ length: Math.min(range.limit, 100 - start) }, (_, at) => ({
        key: bytes(`k${String(start + at).padStart(3, '0')}`),
        value,
        createRevision: 2,
        modRevision: 2,
        version: 1,
      }))
      stream.answer(encodeRangeResponse({ header: HEADER(from === 'k' ? 7 : 9), kvs, count: 100 - start, more: start + kvs.length < 100 }))
    }
    const page = await etcd.settle(etcd.store().range({ prefix: 'k' }))
    // 53 entries of 20 kB fill the 1 MiB page.
    expect([page.entries.length, page.more, page.count, page.revision]).toEqual([53, true, 100, 7])
    // The second page's limit is an estimate of how many entries still fit.
    expect(requests).toEqual([
      ['k', 0, 32],
      ['k031\0', 7, 21],
    ])
    requests.length = 0
    const all: string[] = []
    await etcd.settle(
      (async () => {
        for await (const entry of etcd.store().entries({ prefix: 'k' })) all.push(new TextDecoder().decode(entry.key))
      })(),
    )
    expect(all).toEqual(Array.from({ length: 100 }, (_, at) => `k${String(at).padStart(3, '0')}`))
    expect(requests.slice(1).every(([, revision]) => revision === 7)).toBe(true)
  })

  it('requests fewer entries when a range page exceeds the message limit', async () => {
    const etcd = new ScriptedEtcd()
    const limits: number[] = []
    const kvs = [{ key: bytes('k1'), value: new Uint8Array(30_000), createRevision: 2, modRevision: 2, version: 1 }]
    etcd.react = (stream, message) => {
      const range = requestOf('Range', stream, message)
      limits.push(range?.limit ?? 0)
      const many = Array.from({ length: range?.limit ?? 0 }, () => kvs[0] ?? {})
      stream.answer(encodeRangeResponse({ header: HEADER(2), kvs: range?.limit === 2 ? kvs : many, count: 1 }))
    }
    const store = etcd.store({ maxMessageBytes: 50_000 })
    expect((await etcd.settle(store.range({ prefix: 'k' }))).entries.length).toBe(1)
    expect(limits).toEqual([32, 8, 2])
    etcd.react = (stream) => stream.answer(encodeRangeResponse({ header: HEADER(2), kvs: [...kvs, ...kvs], count: 2 }))
    expect(await etcd.settle(codeOf(store.get('k1')))).toBe('TOO_LARGE')
  })
})

describe('a connection', () => {
  it("finishes a connection's calls after GOAWAY, and sends new calls on a new connection", async () => {
    const etcd = new ScriptedEtcd()
    const late: ScriptedStream[] = []
    etcd.react = (stream) => {
      if (etcd.log.length > 1) return stream.answer(PUT_DONE)
      late.push(stream)
      stream.session.handlers.onGoAway()
    }
    const store = etcd.store()
    const first = store.put('a', '1')
    await etcd.pass(10)
    expect((await etcd.settle(store.put('b', '1'))).revision).toBe(2)
    late[0]?.answer(PUT_DONE)
    expect((await etcd.settle(first)).revision).toBe(2)
    expect(etcd.sessions.map(({ endpoint, over }) => [endpoint, over])).toEqual([
      ['a:1', true],
      ['a:1', false],
    ])
  })

  it('reports OUTCOME_UNKNOWN for a write, and retries a read, after an unknown status code', async () => {
    const etcd = new ScriptedEtcd()
    etcd.react = (stream) => stream.status(99, 'no such code')
    expect(await etcd.settle(codeOf(etcd.store({ deadlineMs: 1500 }).put('a', '1')))).toBe('OUTCOME_UNKNOWN')
    expect(await etcd.settle(codeOf(etcd.store({ deadlineMs: 1500 }).get('a')))).toBe('DEADLINE')
  })
})

describe('a raw RPC', () => {
  it('ends a raw RPC when its store closes, even while it waits to retry', async () => {
    const etcd = new ScriptedEtcd()
    etcd.down.add('a:1').add('b:1')
    const store = etcd.store()
    const call = codeOf(store.client.call(KVService.methods.Range, { key: new Uint8Array(1) }))
    await etcd.pass(100)
    await etcd.settle(store.close())
    expect(await etcd.settle(call)).toBe('STOPPED')
    expect(etcd.clock.pending).toBe(0)
  })

  it('shares one abort listener among raw RPCs with the same signal', async () => {
    const etcd = new ScriptedEtcd()
    const store = etcd.store()
    const controller = new AbortController()
    const options = { signal: controller.signal }
    const calls = Array.from({ length: 12 }, () => codeOf(store.client.call(KVService.methods.Range, { key: new Uint8Array(1) }, options)))
    expect(getEventListeners(controller.signal, 'abort').length).toBe(1)
    controller.abort()
    expect(new Set(await etcd.settle(Promise.all(calls)))).toEqual(new Set(['ABORTED']))
    expect(getEventListeners(controller.signal, 'abort').length).toBe(0)
    await etcd.settle(store.close())
  })
})
