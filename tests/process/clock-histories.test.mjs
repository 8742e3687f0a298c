// @ts-check
/**
 * The expiry rule of docs/store.md under changing wall clocks, on real members. A machine's sleep is a step of the wall clock that the
 * monotonic clock does not take.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { connect, openStore } from '../../packages/balsa/dist/index.js'
import { LocalCluster, sleep, until } from '../support/local-cluster.mjs'

/** @typedef {import('node:test').TestContext} Context */
/** @typedef {import('../support/local-cluster.mjs').LocalMember} Member */

const MINUTE = 60_000
const HOUR = 60 * MINUTE
const DAY = 24 * HOUR
/** Longer than a leader takes to notice a jump without a request. */
const NOTICED_MS = 2500

/** A cluster whose members' wall clocks the test sets. @param {Context} context @param {number} size */
async function site(context, size) {
  const directory = mkdtempSync(join(tmpdir(), 'balsa-clocks-'))
  const file = join(directory, 'shifts.json')
  /** Sets each member's clock this far ahead. The last value applies to all further members. @param {number[]} shiftsMs */
  function setClocks(...shiftsMs) {
    const shifts = Object.fromEntries(Array.from({ length: size }, (_, at) => [`n${at + 1}`, shiftsMs[at] ?? shiftsMs.at(-1)]))
    writeFileSync(`${file}.new`, JSON.stringify(shifts))
    renameSync(`${file}.new`, file)
  }
  setClocks(0)
  const cluster = await LocalCluster.start({
    directory,
    size,
    nodeFlags: ({ name }) => ['--import', `${new URL('shifted-clock.mjs', import.meta.url)}?${new URLSearchParams({ file, name })}`],
  })
  context.after(() => cluster.destroy())
  /** Connects through one member. @param {Member} member */
  async function storeAt(member) {
    const store = await connect({ endpoints: [member.endpoint], deadlineMs: 30_000 })
    context.after(() => store.close())
    return store
  }
  const store = await storeAt(cluster.member('n1'))
  return {
    cluster,
    store,
    storeAt,
    setClocks,
    stop: () => Promise.all(cluster.members.map((member) => cluster.kill(member))),
    start: (members = cluster.members) => Promise.all(members.map((member) => cluster.start(member))),
    /** The keys that one read finds. */
    live: async (at = store) => (await at.range({ prefix: '' })).entries.map((entry) => entry.keyText()),
  }
}

describe('a key ends at the earlier of its deadlines in wall time and in running time', { concurrency: 3 }, () => {
  for (const size of [1, 3]) {
    test(`1: the first read after a sleep of 2 h finds no code of 10 minutes, and a new code lasts (${size} members)`, async (context) => {
      const { cluster, store, storeAt, setClocks, live } = await site(context, size)
      const stores = await Promise.all(cluster.members.map(storeAt))
      await store.put('session', '', { ttlMs: DAY })
      await store.put('leased', '', { lease: (await store.grantLease(10 * MINUTE)).id })
      for (const [at, reader] of stores.entries()) {
        await store.put('code', '', { ttlMs: 10 * MINUTE })
        setClocks((at + 1) * 2 * HOUR)
        assert.equal(await reader.get('code'), null)
      }
      setClocks(10 * HOUR)
      await store.put('new code', '', { ttlMs: 10 * MINUTE })
      await sleep(NOTICED_MS)
      assert.deepEqual(await live(), ['leased', 'new code', 'session'])
    })
  }

  test('2: a key ends while the store is closed for 2 h', async (context) => {
    const { store, setClocks, stop, start, live } = await site(context, 1)
    await store.put('code', '', { ttlMs: 10 * MINUTE })
    await store.put('session', '', { ttlMs: DAY })
    await stop()
    setClocks(2 * HOUR)
    await start()
    assert.deepEqual(await live(), ['session'])
  })

  test('3: a key ends when NTP adds 48 h after a boot with the time of the shutdown', async (context) => {
    const { store, setClocks, stop, start, live } = await site(context, 1)
    await store.put('session', '', { ttlMs: DAY })
    await stop()
    await start()
    assert.deepEqual(await live(), ['session'])
    setClocks(48 * HOUR)
    assert.deepEqual(await live(), [])
  })

  test('4: a key of 6 h outlives a clock that goes back 9 h, and a restart with the right time', async (context) => {
    const { store, setClocks, stop, start, live } = await site(context, 1)
    await store.put('session', '', { ttlMs: 6 * HOUR })
    setClocks(-9 * HOUR)
    await sleep(NOTICED_MS)
    await stop()
    setClocks(0)
    await start()
    assert.deepEqual(await live(), ['session'])
  })

  test('5: a key of 6 h outlives a clock that goes back 9 h and forward again', async (context) => {
    const { store, setClocks, live } = await site(context, 1)
    await store.put('session', '', { ttlMs: 6 * HOUR })
    for (const shiftMs of [-9 * HOUR, 0]) {
      setClocks(shiftMs)
      await sleep(NOTICED_MS)
      assert.deepEqual(await live(), ['session'])
    }
  })

  test('6: after a clock that was 8 h ahead has been corrected, a key of 1 h ends while the store is closed for 6 h', async (context) => {
    const { store, setClocks, stop, start, live } = await site(context, 1)
    setClocks(8 * HOUR)
    await sleep(NOTICED_MS)
    setClocks(0)
    await sleep(NOTICED_MS)
    await store.put('code', '', { ttlMs: HOUR })
    await stop()
    setClocks(6 * HOUR)
    await start()
    assert.deepEqual(await live(), [])
  })

  test('7: a key of 2 s that is written 8 h ahead ends although the clock is corrected', async (context) => {
    const { store, setClocks, live } = await site(context, 1)
    setClocks(8 * HOUR)
    await store.put('code', '', { ttlMs: 2000 })
    setClocks(0)
    await sleep(NOTICED_MS)
    assert.deepEqual(await live(), [])
  })

  test('8: a key has ended when two of three members return after 2 h with clocks 10 s apart', async (context) => {
    const { cluster, store, setClocks, stop, start, live } = await site(context, 3)
    await store.put('code', '', { ttlMs: 10 * MINUTE })
    await store.put('session', '', { ttlMs: DAY })
    await stop()
    setClocks(2 * HOUR, 2 * HOUR + 10_000)
    await start(cluster.members.slice(0, 2))
    assert.deepEqual(await live(), ['session'])
  })

  test("9: one member's clock changes nothing, even the leader's", async (context) => {
    const { cluster, store, storeAt, setClocks, live } = await site(context, 3)
    const wrong = cluster.member('n1')
    const other = await storeAt(cluster.member('n2'))
    await store.put('first', '', { ttlMs: HOUR })
    setClocks(8 * HOUR, 0)
    await until(async () => (await cluster.balsactl(['transfer-leader', wrong.name])).code === 0, { what: 'the wrong clock to lead' })
    assert.deepEqual(await live(), ['first'])
    setClocks(-8 * HOUR, 0)
    await store.put('second', '', { ttlMs: HOUR })
    await sleep(NOTICED_MS)
    await cluster.kill(wrong)
    assert.deepEqual(await live(other), ['first', 'second'])
  })

  test('10: a key that a wrong clock has ended never returns', async (context) => {
    const { store, setClocks, stop, start, live } = await site(context, 1)
    await store.put('code', '', { ttlMs: HOUR })
    await store.put('session', '', { ttlMs: DAY })
    setClocks(8 * HOUR)
    assert.deepEqual(await live(), ['session'])
    setClocks(0)
    assert.deepEqual(await live(), ['session'])
    await stop()
    await start()
    assert.deepEqual(await live(), ['session'])
  })
})

test('1: the first get of an embedded store after a sleep finds no code, and its first increment starts a new window', async (context) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'balsa-clocks-'))
  const store = await openStore({ dataDir })
  context.after(() => store.close().then(() => rmSync(dataDir, { recursive: true })))
  const realNow = Date.now
  let sleptMs = 0
  context.mock.method(Date, 'now', () => realNow() + sleptMs)
  await store.put('code', '', { ttlMs: 10 * MINUTE })
  assert.notEqual(await store.get('code'), null)
  sleptMs += 2 * HOUR
  assert.equal(await store.get('code'), null)
  await store.increment('hits', 5, { ttlMs: 10 * MINUTE })
  sleptMs += 2 * HOUR
  assert.equal(await store.increment('hits', 1, { ttlMs: 10 * MINUTE }), 1)
})
