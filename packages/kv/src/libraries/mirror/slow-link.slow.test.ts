import { expect, it } from 'vitest'
import { keyFromString } from '../../../../machine/src/backend/byte-string.js'
import { encodeCommand } from '../../../../machine/src/model/command.js'
import { currentLog, LinkedStore, type Server } from './linked-store.test-support.js'

function setup(server: Server, keys: number, valueBytes = 1) {
  const log = currentLog()
  const value = new Uint8Array(valueBytes)
  const put = (at: number) => log.apply(encodeCommand({ type: 'put', stamp: null, key: keyFromString(`s/${at}`), value, ttlMs: 3_600_000 }))
  for (let at = 0; at < keys; at++) put(at)
  const store = new LinkedStore(log, server)
  store.link.roundTripMs = 150
  return { log, store, put }
}

it.each([
  ['Balsa', 25],
  ['etcd', 5020],
] as const)('on %s, loads 5,000 expiring keys over a slow link in under %i requests', async (server, requests) => {
  const { log, store } = setup(server, 5000)
  expect((await log.run(store.mirror({ prefix: 's/' }))).size).toBe(5000)
  expect(store.link.requests).toBeLessThan(requests)
})

it("follows 1,000 expiring puts a second without delaying the store's writes", async () => {
  const { log, store, put } = setup('Balsa', 600)
  const mirror = await log.run(store.mirror({ prefix: 's/' }))
  await log.run(store.put('session', 'opened'))
  for (let at = 0; at < 3000; at++) {
    put(at % 600)
    if (at % 20 === 0) await log.pass(20)
  }
  await log.run(store.put('s/own', 'v', { ttlMs: 60_000 }), 3 * 160)
  expect(mirror.get('s/own')?.text()).toBe('v')
  expect(store.link.requests).toBeLessThan(40)
})

it('keeps a lease while a load fills the link', async () => {
  const { log, store } = setup('Balsa', 300, 10_000)
  store.link.bytesPerMs = 256
  const lease = await log.run(store.lease(2000))
  expect((await log.run(store.mirror({ prefix: 's/' }, { deadlineMs: 60_000 }))).size).toBe(300)
  expect(lease.signal.aborted).toBe(false)
})

it("keeps a lease while a load's lookups fill the store's queue", async () => {
  const { log } = setup('etcd', 100)
  const store = new LinkedStore(log, 'etcd', { maxInFlight: 2 })
  store.link.roundTripMs = 150
  const lease = await log.run(store.lease(2000))
  await log.run(store.mirror({ prefix: 's/' }))
  expect(lease.signal.aborted).toBe(false)
})

it('outlasts the default deadline while the first load makes progress, but not a deadline of its own or an outage', async () => {
  const { log } = setup('etcd', 40)
  const store = new LinkedStore(log, 'etcd', { maxInFlight: 2, deadlineMs: 1000 })
  store.link.roundTripMs = 150
  const mirror = await log.run(store.mirror({ prefix: 's/' }))
  expect(mirror.size).toBe(40)
  await mirror.close()
  await expect(log.run(store.mirror({ prefix: 's/' }, { deadlineMs: 1000 }))).rejects.toMatchObject({ code: 'DEADLINE' })
  log.clock.setTimer(1500, () => store.link.responses.close())
  await expect(log.run(store.mirror({ prefix: 's/' }), 3100)).rejects.toMatchObject({ code: 'DEADLINE' })
})
