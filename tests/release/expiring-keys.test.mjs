/** Tests expiring keys and locks with this client on released members, and with released clients on this member. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from 'balsa'
import { BALSAD } from '../support/local-cluster.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'
import { startCluster } from './support.mjs'

const ttlMs = 3_600_000

const release = releasedBuild()
for (const [member, program] of Object.entries({ [PREVIOUS]: release.balsad, current: BALSAD })) {
  test(`${PREVIOUS} and current clients share expiring keys and locks on a ${member} member`, async (t) => {
    const { endpoints } = await startCluster(t, { size: 1, program })
    const options = { endpoints, deadlineMs: 60_000 }
    const [store, old] = [await connect(options), await (await import(release.index)).connect(options)]
    const locker = await connect(options)
    try {
      // Test a lock as a client's first write, which may be sent before the client knows the cluster version.
      await (await locker.lock('first')).release()
      await store.put('put', 'v', { ttlMs })
      await store.transaction({ success: [{ type: 'put', key: 'txn', value: 'v', ttlMs }] })
      await old.put('touched', 'v', { ttlMs: 2 * ttlMs })
      assert.equal(await store.touch('touched', ttlMs), true)
      for (const key of ['put', 'txn', 'touched']) assert.equal((await old.leaseInfo((await old.get(key)).lease)).ttlMs, ttlMs)
      assert.equal((await store.mirror({ prefix: '' })).size, 3)
      for (const [holder, other] of [
        [store, old],
        [old, store],
      ]) {
        const held = await holder.lock('lock', { ttlMs: 60_000 })
        await assert.rejects(other.lock('lock', { waitMs: 0 }), { code: 'DEADLINE' })
        await held.release()
      }
    } finally {
      await Promise.all([store.close(), old.close(), locker.close()])
    }
  })
}
