// @ts-check
/** Tests when a single node ends the locks of a process that has died. */
import assert from 'node:assert/strict'
import { readdirSync, statSync, utimesSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from 'balsa'
import { until } from '../support/local-cluster.mjs'
import { pickPort } from '../support/ports.mjs'
import { Machine } from './shared-process.mjs'

const HOUR_MS = 3_600_000

/** @param {Machine} machine */
const ledgersOf = ({ dataDir }) => readdirSync(dataDir).flatMap((name) => (name.endsWith('.leases') ? [join(dataDir, name)] : []))

/** Moves every process's last renewal into the past. @param {Machine} machine @param {number} agoMs */
function backdate(machine, agoMs) {
  for (const path of ledgersOf(machine)) utimesSync(path, new Date(), new Date(Date.now() - agoMs))
}

/** @param {import('balsa').ManagedStore} store @param {string} prefix */
const count = async (store, prefix) => (await store.range({ prefix }, { countOnly: true })).count

for (const shared of [false, true]) {
  test(`a dead process's locks end one TTL after their renewal, however short the runs (shared: ${shared})`, async (context) => {
    const machine = new Machine(context)
    const clientAddress = `127.0.0.1:${await pickPort()}`
    const script = await machine.start({ shared, clientAddress })
    await script.run(async (store) => {
      await Promise.all(Array.from({ length: 1100 }, (_, at) => store.lock(`hour/${at}`, { ttlMs: 3_600_000 })))
      await store.election('longer').campaign('me', { ttlMs: 7_200_000 })
      await store.put('kept/granted', '', { lease: (await store.grantLease(3_600_000)).id })
    })
    const client = await connect({ endpoints: [clientAddress] })
    await client.lock('kept/client', { ttlMs: HOUR_MS })
    // Closing leaves a lock with so long a TTL to expire.
    await client.close()
    await script.kill()
    const shortRun = async () => {
      const store = await machine.open({ shared })
      const counts = await Promise.all(['hour', 'longer', 'kept'].map((prefix) => count(store, prefix)))
      await store.close()
      return counts
    }
    assert.deepEqual(await shortRun(), [1100, 1, 2])
    backdate(machine, 1.5 * HOUR_MS)
    assert.deepEqual(await shortRun(), [0, 1, 2])
    const heir = await machine.open({ shared })
    await heir.keepLeaseAlive((await heir.election('longer').leader())?.lease ?? 0n)
    const isRecent = (/** @type {string} */ path) => statSync(path).mtimeMs > Date.now() - HOUR_MS
    await until(() => ledgersOf(machine).some(isRecent), { what: "the record of another process's renewal" })
    await heir.close()
    backdate(machine, 2 * HOUR_MS - 1000)
    const store = await machine.open({ shared })
    await until(() => ledgersOf(machine).length === 0, { what: 'the end of the leadership' })
    assert.deepEqual([await count(store, 'longer'), await count(store, 'kept')], [0, 2])
  })
}

test('a renewal is recorded, and a live process keeps its lock whatever the record says', async (context) => {
  const machine = new Machine(context)
  const [host, holder] = [await machine.start(), await machine.start()]
  await holder.run(async (store) => {
    await store.lock('report', { ttlMs: 3_600_000 })
  })
  backdate(machine, 2 * HOUR_MS)
  await host.kill()
  assert.equal(await count(await machine.open(), 'report'), 1)
  await holder.run(async (store) => {
    await store.lock('brief', { ttlMs: 6000 })
  })
  const takenMs = Date.now()
  await until(() => ledgersOf(machine).some((path) => statSync(path).mtimeMs > takenMs), { what: 'a renewal' })
})
