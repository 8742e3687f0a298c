import { encodePutResponse, encodeRangeResponse, encodeTxnResponse } from '@balsa/proto/etcdserverpb'
import { GrpcCode } from '@balsa/proto/grpc-code'
import type { BalsaError } from '@balsa/raft'
import { expect, test } from 'vitest'
import { HEADER, requestOf, ScriptedEtcd } from '../etcd/scripted-etcd.test-support.js'

const SAME = { clusterId: 1n, local: 10, fresh: 10, modRevision: 10, refusal: '' }

test.each([
  ['the same history', {}, 'written'],
  ['a lagging member', { local: 3 }, 'written'],
  ['a compacted history', { refusal: 'etcdserver: mvcc: required revision has been compacted' }, 'written'],
  ['a revoked permission', { refusal: 'etcdserver: permission denied' }, 'written'],
  ['another cluster id', { clusterId: 2n }, 'CLUSTER_MISMATCH'],
  ['a lower revision', { local: 3, fresh: 3 }, 'CLUSTER_MISMATCH'],
  ['a higher revision without the last write', { local: 50, fresh: 50, modRevision: 4 }, 'CLUSTER_MISMATCH'],
])("checks the server's history before a put, after reconnecting to %s", async (_name, change, expected) => {
  const { clusterId, local, fresh, modRevision, refusal } = { ...SAME, ...change }
  const etcd = new ScriptedEtcd()
  etcd.react = (stream) => stream.answer(encodePutResponse({ header: HEADER(10) }))
  etcd.probed = (stream, message) => {
    const range = requestOf('Range', stream, message)
    const header = { ...HEADER(range?.serializable === false ? fresh : local), clusterId }
    if (range === null) stream.answer(encodeTxnResponse({ header }))
    else if (refusal === '') stream.answer(encodeRangeResponse({ header, kvs: [{ modRevision }] }))
    else stream.status(GrpcCode.UNKNOWN, refusal)
  }
  const store = etcd.store()
  await etcd.settle(store.put('k', '1'))
  for (const session of etcd.sessions) session.break('restart')
  await etcd.pass(10)
  const outcome = await etcd.settle(store.put('k', '2')).then(
    () => 'written',
    (error: unknown) => (error as BalsaError).code,
  )
  expect(outcome).toBe(expected)
  expect(etcd.log).toHaveLength(expected === 'written' ? 2 : 1)
})
