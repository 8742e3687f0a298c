import { encodePutResponse } from '@balsa/proto/etcdserverpb'
import { offer } from 'overload'
import { expect, it } from 'vitest'
import { HEADER, ScriptedEtcd } from './scripted-etcd.test-support.js'

const WRITTEN = encodePutResponse({ header: HEADER(2) })

it('puts of different keys keep their rate at three times the capacity of etcd', async () => {
  const etcd = new ScriptedEtcd()
  let freeAtMs = 0
  etcd.react = (stream) => {
    freeAtMs = Math.max(freeAtMs, etcd.clock.now()) + 10
    etcd.clock.setTimer(freeAtMs - etcd.clock.now(), () => stream.answer(WRITTEN))
  }
  const store = etcd.store()
  const call = (at: number) => store.put(`k${at}`, 'v', { deadlineMs: 1000 })
  const { successesPerSecond, unknown } = await offer(etcd.clock, 300, { call, warmUpMs: 3000, measureMs: 2000 })
  expect(successesPerSecond).toBeGreaterThan(95)
  expect(unknown).toBe(0)
})

it('only one put at a time is retried while etcd has no leader, and all succeed afterwards', async () => {
  const etcd = new ScriptedEtcd()
  const untilMs = etcd.clock.now() + 5000
  etcd.react = (stream) => (etcd.clock.now() < untilMs ? stream.status(14, 'etcdserver: no leader') : stream.answer(WRITTEN))
  const store = etcd.store()
  const puts = await etcd.settle(Promise.all(Array.from({ length: 200 }, (_, at) => store.put(`k${at}`, 'v'))))
  expect(puts).toHaveLength(200)
  expect(etcd.log.length).toBeLessThan(2 * 200 + 100)
})
