import { bytesEqual } from '@balsa/kv'
import { encodeRangeResponse, encodeTxnResponse, type TxnRequest } from '@balsa/proto/etcdserverpb'
import { expect, it } from 'vitest'
import { HEADER, requestOf, ScriptedEtcd, type ScriptedStream } from './scripted-etcd.test-support.js'

/** A server with one key, which applies the transactions that are in flight together in reverse order, as etcd may. */
function reversingEtcd() {
  const etcd = new ScriptedEtcd()
  const key = new TextEncoder().encode('k')
  let entry = { key, value: new Uint8Array(0) as Uint8Array, createRevision: 1, modRevision: 1, version: 1 }
  const apply = (stream: ScriptedStream, { compare, success }: TxnRequest): void => {
    const before = entry
    const succeeded = compare.every(({ targetUnion: target }) =>
      target?.case === 'value' ? bytesEqual(target.value, before.value) : target?.value === before.modRevision,
    )
    const responses = (succeeded ? success : []).map(({ request }) => {
      if (request?.case !== 'requestPut') return { response: { case: 'responseRange', value: { kvs: [entry], count: 1 } } as const }
      entry = { ...entry, value: request.value.value, modRevision: entry.modRevision + 1, version: entry.version + 1 }
      return { response: { case: 'responsePut', value: { prevKv: before } } as const }
    })
    stream.answer(encodeTxnResponse({ header: HEADER(entry.modRevision), succeeded, responses }))
  }
  const inFlight: (() => void)[] = []
  etcd.react = (stream, message) => {
    const txn = requestOf('Txn', stream, message)
    if (txn === null) return stream.answer(encodeRangeResponse({ header: HEADER(entry.modRevision), kvs: [entry], count: 1 }))
    inFlight.push(() => apply(stream, txn))
    etcd.clock.setTimer(1, () => inFlight.pop()?.())
  }
  return etcd
}

it('updates of a busy key run at most twice and share their reads, although the server reorders writes', async () => {
  const etcd = reversingEtcd()
  const store = etcd.store()
  let attempts = 0
  const updates = Array.from({ length: 20 }, () => store.update('k', (entry) => (attempts++, `${entry?.text()}x`)))
  await etcd.settle(Promise.all(updates))
  expect(attempts).toBeLessThanOrEqual(40)
  // Each update reads once before it meets a conflict.
  expect(etcd.log.filter((request) => request.endsWith('Range')).length).toBeLessThan(25)
  expect((await etcd.settle(store.get('k')))?.text()).toBe('x'.repeat(20))
})
