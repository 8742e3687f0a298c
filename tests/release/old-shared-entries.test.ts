/** A killed store whose writes, messages and lease renewals have shared log entries opens without loss. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { decodeCommand, KvStateMachine, OPEN_LEASES } from '@balsa/machine/internal'
import { EntryType } from '@balsa/raft/internal'
import { openStore } from 'balsa'
import { until } from '../support/local-cluster.mjs'
import { contents, LASTING_MS, messagesOf } from './fixture-programs.mjs'
import { entriesIn, FIXTURES, unpack } from './fixtures.mjs'

/** By default, a fixture's history would be compacted for its age. */
const autoCompaction = { mode: 'revision', retention: 1_000_000 } as const

for (const release of FIXTURES['shared-entries']) {
  test(`${release}: the log has batches, and leaves two leases open`, async () => {
    const { directory } = await unpack(release, 'shared-entries')
    const machine = new KvStateMachine()
    let batches = 0
    for (const { type, payload, ...entry } of await entriesIn(join(directory, 'killed'))) {
      if (type !== EntryType.command) continue
      machine.applyAtOnce([{ ...entry, command: payload }])
      if (decodeCommand(payload).type === 'batch') batches += 1
    }
    assert.ok(batches >= 4, `${batches} batches`)
    assert.equal(machine[OPEN_LEASES].loggedSince(0).length, 2)
  })

  test(`${release}: batched writes, packed messages and open leases are kept`, async () => {
    const { directory, expected } = await unpack(release, 'shared-entries')
    await using store = await openStore({ dataDir: join(directory, 'killed'), deadlineMs: 60_000, autoCompaction })
    assert.deepEqual(await contents(store), expected.contents)
    assert.deepEqual(await messagesOf(store, expected.messages.length), expected.messages)
    for (const name of ['history', 'log']) {
      assert.equal(await store.increment(`${name}/counter`), 42)
      assert.ok(((await store.getWithTtl(`${name}/plain`))?.remainingMs ?? 0) > LASTING_MS / 2, `the touch of ${name}/plain`)
    }
    await until(async () => (await store.get('brief/open')) === null, { what: 'the brief lease to expire', timeoutMs: 60_000 })
    const { lease } = (await store.get('open')) ?? assert.fail('the lasting lease has ended')
    await store.revokeLease(lease)
    assert.equal(await store.get('open'), null)
  })
}
