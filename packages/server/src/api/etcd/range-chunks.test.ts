import {
  decodeRangeRequest,
  decodeRangeResponse,
  encodeRangeRequest,
  encodeRangeResponse,
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Sort,
  type RangeRequestInit,
  type RangeResponse,
  type RangeResponseInit,
} from '@balsa/proto/etcdserverpb'
import { ManualClock } from '@balsa/raft'
import { describe, expect, it, vi } from 'vitest'
import { GrpcCode } from '../../transport/grpc/status.js'
import { KvService } from './kv-service.js'
import { etcdMember, LocalStore } from './local-store.test-support.js'
import { TestSink } from './sink.test-support.js'

const MIB = 1024 * 1024
const b = (text: string): Uint8Array => new TextEncoder().encode(text)
const keyOf = (at: number): Uint8Array => b(`k${String(at).padStart(5, '0')}`)
const requestOf = (init: RangeRequestInit) => decodeRangeRequest(encodeRangeRequest({ key: b('k'), rangeEnd: b('l'), ...init }))

async function filled(keys: number, valueBytes: number) {
  const [store, clock] = [new LocalStore(), new ManualClock()]
  const member = etcdMember(store, { clock })
  const kv = new KvService(member)
  const put = (at: number) => store.execute({ type: 'put', stamp: null, key: keyOf(at), value: new Uint8Array(valueBytes).fill(at) })
  for (let at = 0; at < keys; at++) await put(at)
  const stream = (init: RangeRequestInit = {}, isStuck = false) => {
    const sink = Object.assign(new TestSink<{ readonly rangeResponse: RangeResponseInit }>(), { stuck: isStuck })
    const joined = () => decodeRangeResponse(Buffer.concat(sink.messages.map(({ rangeResponse }) => encodeRangeResponse(rangeResponse))))
    return { sink, response: kv.rangeStream(requestOf(init), sink).then(joined) }
  }
  const range = async (init: RangeRequestInit = {}) => decodeRangeResponse(encodeRangeResponse(await kv.range(requestOf(init))))
  const messagesOf = async (init: RangeRequestInit) => {
    const { sink, response } = stream(init)
    await clock.settled(response)
    return sink.messages.map(({ rangeResponse }) => decodeRangeResponse(encodeRangeResponse(rangeResponse)))
  }
  return { store, clock, member, put, stream, range, messagesOf }
}

describe('RangeStream', () => {
  it('reads only one chunk ahead for each stalled client', async () => {
    const { store, clock, member, stream } = await filled(64, MIB / 4)
    const query = vi.spyOn(store.machine, 'query')
    const streams = [1, 2, 3].map(() => stream({}, true))
    await clock.advanceAsync(1000)
    expect(streams.map(({ sink }) => sink.messages.map(({ rangeResponse }) => rangeResponse.kvs?.length))).toEqual([[4], [4], [4]])
    expect(query).toHaveBeenCalledTimes(3)
    expect(member.answers.bytes).toBe(3 * (MIB + 4 * keyOf(0).length))

    for (const { sink } of streams) sink.read()
    for (const { response } of streams) expect((await clock.settled(response)).kvs).toHaveLength(64)
    expect(member.answers.bytes).toBe(0)
    expect(store.reads.filter(({ consistency }) => consistency === 'linearizable')).toHaveLength(3)
  })

  it('returns the same result as Range for every kind of request', async () => {
    const { store, clock, put, stream, range } = await filled(2100, 1)
    for (const at of [5, 1500]) await put(at)
    await store.execute({ type: 'delete', stamp: null, key: keyOf(7) })
    const shapes: RangeRequestInit[] = [
      {},
      ...[1, 1000, 1001, 2099, 5000].map((limit) => ({ limit })),
      { sortOrder: Order.DESCEND },
      { sortOrder: Order.DESCEND, limit: 1500, keysOnly: true },
      { sortOrder: Order.DESCEND, sortTarget: Sort.MOD, limit: 1200 },
      { minModRevision: 900 },
      { maxCreateRevision: 1100, limit: 1050 },
      { minModRevision: 9000 },
      { revision: 1500 },
      { countOnly: true },
      { key: keyOf(5), rangeEnd: b('') },
      { key: b('x'), rangeEnd: b('y') },
    ]
    for (const shape of shapes) expect(await clock.settled(stream(shape).response), JSON.stringify(shape)).toEqual(await range(shape))
  })

  it('sends the header, count and more with the last keys, and in no other message', async () => {
    const { range, messagesOf } = await filled(2100, 1)
    const shapes: RangeRequestInit[] = [
      ...[0, 2, 1000, 1001, 2000, 2100, 2101].map((limit) => ({ limit })),
      ...[0, 2, 1024].map((limit) => ({ limit, sortOrder: Order.DESCEND, sortTarget: Sort.MOD })),
      { sortOrder: Order.DESCEND, limit: 1000 },
      { maxCreateRevision: 1001 },
      { key: keyOf(5), rangeEnd: b('') },
    ]
    for (const shape of shapes) {
      const [messages, name] = [await messagesOf(shape), JSON.stringify(shape)]
      const { header, count, more, kvs } = await range(shape)
      const last = messages.pop()
      expect(last, name).toMatchObject({ header, count, more })
      expect(last?.kvs.at(-1), name).toEqual(kvs.at(-1))
      for (const message of messages) {
        expect(message, name).toMatchObject({ header: null, count: 0, more: false })
        expect(message.kvs, name).not.toHaveLength(0)
      }
    }
  })

  it('reads every chunk at the revision of the first chunk', async () => {
    const { store, clock, put, stream, range } = await filled(12, MIB / 4)
    const [before, { sink, response }] = [await range({ keysOnly: true }), stream({}, true)]
    await clock.advanceAsync(10)
    await Promise.all([put(11), put(12), store.execute({ type: 'delete', stamp: null, key: keyOf(9) })])
    sink.read()
    const streamed = await clock.settled(response)
    expect({ ...streamed, kvs: streamed.kvs.map((pair) => ({ ...pair, value: new Uint8Array(0) })) }).toEqual(before)
  })

  it('fails if the revision that it is streaming is compacted meanwhile', async () => {
    const { store, clock, put, stream } = await filled(12, MIB / 4)
    const { sink, response } = stream({}, true)
    await clock.advanceAsync(10)
    await put(11)
    await store.execute({ type: 'compact', stamp: null, revision: store.revision() })
    sink.read()
    await expect(clock.settled(response)).rejects.toThrow('compacted')
  })
})

/** Takes a page as the API server of Kubernetes 1.37 does: it ignores whatever follows the message that fills the page. */
function pageOf(messages: readonly RangeResponse[], limit: number) {
  const keys: Uint8Array[] = []
  let revision = 0
  for (const [at, { header, kvs, more, count }] of messages.entries()) {
    const continues = more || at < messages.length - 1
    if (continues) expect(kvs, 'a message that promises more has keys').not.toHaveLength(0)
    revision ||= header?.revision ?? 0
    keys.push(...kvs.map(({ key }) => key))
    if (!continues || keys.length === limit) return { keys, revision, continues, remaining: count - keys.length }
  }
  throw new Error('the stream promised more than it sent, without filling the page')
}

describe('a list of Kubernetes', () => {
  it.each([
    { keys: 3, valueBytes: 1, limit: 2 },
    { keys: 4, valueBytes: 1, limit: 2 },
    { keys: 2500, valueBytes: 1, limit: 1200 },
    { keys: 20, valueBytes: MIB / 4, limit: 8 },
    { keys: 20, valueBytes: MIB / 4, limit: 9 },
  ])('pages through $keys keys of $valueBytes bytes by $limit, while they change', async ({ keys, valueBytes, limit }) => {
    const { store, put, messagesOf } = await filled(keys, valueBytes)
    const revision = store.revision()
    let page = pageOf(await messagesOf({ limit }), limit)
    expect(page).toMatchObject({ revision, continues: true, remaining: keys - limit })
    const listed = [...page.keys]
    await store.execute({ type: 'delete', stamp: null, key: keyOf(keys - 1) })
    while (page.continues) {
      await put(keys + listed.length)
      page = pageOf(await messagesOf({ key: Uint8Array.of(...keyOf(listed.length - 1), 0), revision, limit }), limit)
      listed.push(...page.keys)
      expect(page).toMatchObject({ continues: listed.length < keys, remaining: keys - listed.length })
    }
    expect(listed).toEqual(Array.from({ length: keys }, (_, at) => keyOf(at)))
  })

  it('gets a revision for an empty list, and for one without a limit', async () => {
    const { store, messagesOf } = await filled(12, MIB / 4)
    const end = { revision: store.revision(), continues: false, remaining: 0 }
    expect(pageOf(await messagesOf({ key: b('x'), rangeEnd: b('y'), limit: 500 }), 500)).toEqual({ ...end, keys: [] })
    expect(pageOf(await messagesOf({}), Infinity)).toMatchObject({ ...end, keys: { length: 12 } })
  })

  it('gets the errors that it recognizes by their text, before any keys', async () => {
    const { store, clock, stream } = await filled(3, 1)
    await store.execute({ type: 'compact', stamp: null, revision: 3 })
    for (const [revision, message] of [
      [2, 'etcdserver: mvcc: required revision has been compacted'],
      [99, 'etcdserver: mvcc: required revision is a future revision'],
    ] as const) {
      const { sink, response } = stream({ revision, limit: 2 })
      await expect(clock.settled(response)).rejects.toMatchObject({ code: GrpcCode.OUT_OF_RANGE, message })
      expect(sink.messages).toEqual([])
    }
  })
})
