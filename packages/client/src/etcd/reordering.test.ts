/** Tests the calls that depend on the order of their writes, which etcd does not keep. */
import { bytesEqual } from '@balsa/machine/internal'
import {
  decodeLeaseGrantRequest,
  encodeLeaseGrantResponse,
  encodeRangeResponse,
  encodeTxnResponse,
  type TxnRequest,
} from '@balsa/proto/etcdserverpb'
import type { BalsaError } from '@balsa/raft'
import { capacityOf, offer } from 'overload'
import { expect, it } from 'vitest'
import { HEADER, requestOf, ScriptedEtcd, type ScriptedStream } from './scripted-etcd.test-support.js'

const WRITE_MS = 20

/** A server with one key, which applies the transactions that are in flight together in reverse order. */
function reversingEtcd(grantMs = 0) {
  const etcd = new ScriptedEtcd()
  const written: string[] = []
  const methods: string[] = []
  let entry = { key: Uint8Array.of(107), value: new Uint8Array(0) as Uint8Array, createRevision: 1, modRevision: 1, version: 1 }
  const apply = (stream: ScriptedStream, { compare, success }: TxnRequest): void => {
    const before = entry
    const succeeded = compare.every(({ targetUnion: target }) =>
      target?.case === 'value' ? bytesEqual(target.value, before.value) : target?.value === before.modRevision,
    )
    const responses = (succeeded ? success : []).map(({ request }) => {
      if (request?.case !== 'requestPut') return { response: { case: 'responseRange', value: { kvs: [entry], count: 1 } } as const }
      entry = { ...entry, value: request.value.value, modRevision: entry.modRevision + 1, version: entry.version + 1 }
      written.push(new TextDecoder().decode(entry.value))
      return { response: { case: 'responsePut', value: { prevKv: before } } as const }
    })
    stream.answer(encodeTxnResponse({ header: HEADER(entry.modRevision), succeeded, responses }))
  }
  const inFlight: (() => void)[] = []
  etcd.react = (stream, message) => {
    methods.push(stream.method)
    const header = HEADER(entry.modRevision)
    if (stream.method === 'Range') return stream.answer(encodeRangeResponse({ header, kvs: [entry], count: 1 }))
    const grant = (): void => stream.answer(encodeLeaseGrantResponse({ header, ...decodeLeaseGrantRequest(message) }))
    if (stream.method === 'LeaseGrant') return grantMs === 0 ? grant() : void etcd.clock.setTimer(grantMs, grant)
    const txn = requestOf('Txn', stream, message)
    if (txn === null) return stream.status(12)
    inFlight.push(() => apply(stream, txn))
    etcd.clock.setTimer(WRITE_MS, () => inFlight.pop()?.())
  }
  return { etcd, store: etcd.store(), written, methods }
}

it('updates of a busy key run at most twice', async () => {
  const { etcd, store, written } = reversingEtcd()
  let attempts = 0
  await etcd.settle(Promise.all(Array.from({ length: 20 }, () => store.update('k', (entry) => (attempts++, `${entry?.text()}x`)))))
  expect(attempts).toBeLessThanOrEqual(40)
  expect(written.at(-1)).toBe('x'.repeat(20))
})

it('messages keep the order of their calls, through any handle of the channel', async () => {
  const { etcd, store, written } = reversingEtcd()
  await etcd.settle(Promise.all([1, 2, 3, 4].map((message) => store.namespace('a/').channel('chat').publish(message))))
  expect(written).toEqual(['1', '2', '3', '4'])
})

it.each([30_000, 600_000])("puts with a TTL of %i ms grant their leases outside the key's turns", async (ttlMs) => {
  const { etcd, store, written, methods } = reversingEtcd(WRITE_MS)
  const put = (value: string) => store.transaction({ success: [{ type: 'put', key: 'k', value, ttlMs }] })
  const results = await etcd.settle(Promise.all([...'abcde'].map(put)))
  expect([written.join(''), etcd.clock.now()]).toEqual(['abcde', 6 * WRITE_MS])
  expect(methods.filter((method) => method === 'LeaseKeepAlive')).toHaveLength(0)
  expect(results.at(-1)?.results).toMatchObject([{ previous: null }])
})

it('a long line of puts with a TTL grants only the leases of its first two', async () => {
  const { etcd, store, methods } = reversingEtcd(WRITE_MS)
  await etcd.settle(Promise.all(Array.from({ length: 20 }, () => store.put('k', '', { ttlMs: 30_000 }))))
  expect(methods.slice(0, methods.indexOf('Txn')).filter((method) => method === 'LeaseGrant')).toHaveLength(2)
})

it('a put that has waited long with its lease renews it', async () => {
  const { etcd, store, methods } = reversingEtcd()
  const react = etcd.react
  etcd.react = (stream, message) => void etcd.clock.setTimer(stream.method === 'Txn' ? 500 : 0, () => react(stream, message))
  await etcd.settle(Promise.all([...'ab'].map((value) => store.put('k', value, { ttlMs: 1000 }))))
  expect(methods.filter((method) => method === 'LeaseKeepAlive')).toHaveLength(1)
})

it('channels of one name in different namespaces do not wait for each other', async () => {
  const { etcd, store } = reversingEtcd()
  await etcd.settle(Promise.all(['a/', 'b/'].map((name) => store.namespace(name).channel('chat').publish(name))))
  expect(etcd.clock.now()).toBe(WRITE_MS)
})

it('a message that times out or is aborted while it waits is never sent, and holds up no other', async () => {
  const { etcd, store, written } = reversingEtcd()
  const controller = new AbortController()
  const outcomes = [{}, { deadlineMs: WRITE_MS / 2 }, { signal: controller.signal }, {}].map((options, message) =>
    store
      .channel('chat')
      .publish(message, options)
      .catch((error: BalsaError) => error.code),
  )
  controller.abort()
  expect(await etcd.settle(Promise.all(outcomes))).toEqual([undefined, 'DEADLINE', 'ABORTED', undefined])
  expect(written).toEqual(['0', '3'])
})

it('a channel keeps its rate at ten times its capacity', async () => {
  const { etcd, store } = reversingEtcd()
  const call = (message: number) => store.channel('chat').publish(message, { deadlineMs: 500 })
  const capacity = await capacityOf(etcd.clock, 2, { call, warmUpMs: 100, measureMs: 500 })
  const { successesPerSecond, unknown } = await offer(etcd.clock, 10 * capacity, { call, warmUpMs: 1000, measureMs: 1000 })
  expect(successesPerSecond).toBeGreaterThan(0.8 * capacity)
  expect(unknown).toBe(0)
})
