import {
  decodeRangeRequest,
  decodeRangeResponse,
  encodeRangeRequest,
  encodeRangeResponse,
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Sort,
  type RangeRequestInit,
  type RangeResponseInit,
} from '@balsa/proto/etcdserverpb'
import { ManualClock } from '@balsa/raft'
import { describe, expect, it, vi } from 'vitest'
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
  return { store, clock, member, put, stream, range }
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
