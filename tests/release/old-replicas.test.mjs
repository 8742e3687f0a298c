/** The directories and backups of each release's `Replica` and `replicate` open without loss, and take new commands. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { cloneState, openStore, Replica, replicate } from 'balsa'
import { until } from '../support/local-cluster.mjs'
import { HOST, pickPort } from '../support/ports.mjs'
import { COUNTING_MIGRATION, seededShop, shop, SILENT, TILL_COMMANDS, using, VersionedVotes, Votes } from './fixture-programs.mjs'
import { FIXTURES, restoreBackup, unpack } from './fixtures.mjs'
import { isBefore } from './released-build.mjs'

const IDS = ['a', 'b', 'c']
const timeoutMs = 60_000
const membersOf = async (ids) => Object.fromEntries(await Promise.all(ids.map(async (id) => [id, `${HOST}:${await pickPort()}`])))
const placeOf = async (dataDir) => ({ dataDir, id: 'a', insecure: true, members: await membersOf(['a']) })

/** Returns the fixture's directory, and if the release has backups, one that is restored from its backup. */
async function dataDirsOf(directory, hasBackup) {
  const [original, restored] = [join(directory, 'data'), join(directory, 'restored')]
  if (!hasBackup) return [original]
  await restoreBackup(join(directory, 'backup'), restored)
  return [original, restored]
}

async function usingThree(directory, optionsOf, work) {
  const members = await membersOf(IDS)
  const apps = await Promise.all(
    IDS.map((id) => replicate({ id, members, insecure: true, dataDir: join(directory, id), timeoutMs, version: 1, ...optionsOf(id) })),
  )
  try {
    await work(apps)
  } finally {
    await Promise.all(apps.map((app) => app.close()))
  }
}

/** Asserts that the shop has the two recorded sales and `later` ones, each to carl. */
async function assertShop(app, later) {
  const sold = 2 + later
  const { stock, buyers, opened, total, note } = await app.read((state) => cloneState(state))
  assert.deepEqual(
    { stock, buyers, opened, total, note },
    {
      stock: new Map([['apple', 1000 - sold]]),
      buyers: new Set(['ann', 'bob', 'carl']),
      opened: new Date(0),
      total: { sold },
      note: 'open',
    },
  )
}

describe('state machines', { concurrency: 4 }, () => {
  for (const release of FIXTURES.replica)
    test(`${release}: a killed Replica and its backup have all votes`, async () => {
      const { directory, expected } = await unpack(release, 'replica')
      for (const dataDir of await dataDirsOf(directory, !isBefore(release, '0.8.0'))) {
        const place = await placeOf(dataDir)
        for (const added of [1, 2])
          await using(Replica.open({ ...place, stateMachine: new Votes(), exactlyOnce: release !== '0.1.0' }), async (replica) => {
            await replica.waitFor('caught-up')
            assert.equal((await replica.propose(Buffer.from('bob'))).result, expected.bob + added)
            assert.equal(await replica.read('ada'), expected.ada)
          })
      }
    })

  for (const release of FIXTURES['versioned-replica'])
    test(`${release}: a killed Replica and its backup still require their machineVersion`, async () => {
      const { directory, expected } = await unpack(release, 'versioned-replica')
      for (const dataDir of await dataDirsOf(directory, true)) {
        const options = { ...(await placeOf(dataDir)), exactlyOnce: true, logger: SILENT }
        await assert.rejects(Replica.open({ ...options, stateMachine: new Votes() }), { code: 'NEWER_VERSION' })
        await using(Replica.open({ ...options, stateMachine: new VersionedVotes() }), async (replica) => {
          assert.equal((await replica.propose(Buffer.from('bob'))).result, expected.bob + 1)
          assert.equal(await replica.read('ada'), expected.ada)
          assert.equal(replica.status().machineVersion, 2)
        })
      }
    })

  for (const release of FIXTURES.replicate)
    test(`${release}: a killed replicate node and its backup run further commands`, async () => {
      const { directory } = await unpack(release, 'replicate')
      for (const dataDir of await dataDirsOf(directory, release !== '0.2.0')) {
        const place = release === '0.2.0' ? await placeOf(dataDir) : { dataDir }
        for (const later of [1, 2])
          await using(replicate({ ...shop(), version: 1, ...place, timeoutMs }), async (app) => {
            assert.equal(await app.commands.sell('carl'), 2 + later)
            await assertShop(app, later)
          })
      }
    })

  for (const release of FIXTURES['replicate-cluster'])
    test(`${release}: a killed replicate cluster brings a member up to date`, async () => {
      const { directory } = await unpack(release, 'replicate-cluster')
      await usingThree(directory, shop, async (apps) => {
        for (const app of apps) await app.commands.sell('carl')
        for (const app of apps) await assertShop(app, apps.length)
      })
    })

  for (const release of FIXTURES['replicate-migrated'])
    test(`${release}: a program evolves without a deleted or generated key being added, or a migration repeated`, async () => {
      const { directory, expected } = await unpack(release, 'replicate-migrated')
      const stateOf = (options) => using(replicate({ ...options, dataDir: join(directory, 'data') }), (app) => app.commands.get())
      assert.deepEqual({ n: expected.n, stock: expected.stock }, { n: 1, stock: {} })
      assert.deepEqual(await stateOf({ ...seededShop(3), migrations: COUNTING_MIGRATION }), expected)
      // Only release 0.3.0 let a program drop a migration.
      const migrations = release === '0.3.0' ? {} : COUNTING_MIGRATION
      // A new field is withheld while generated keys leave, and added once they stay.
      const fourth = { ...seededShop(4, { refunds: 0 }), migrations }
      assert.deepEqual(await stateOf(fourth), expected)
      assert.deepEqual(await stateOf({ ...fourth, initial: { ...fourth.initial, visits: 0 } }), { ...expected, visits: 0 })
    })

  for (const folder of ['together', 'in-turn'])
    test(`0.3.0: members that were closed ${folder} serve stale reads and backups alone`, async () => {
      const { directory } = await unpack('0.3.0', 'replicate-closed')
      const members = await membersOf(IDS)
      for (const id of IDS)
        await using(
          replicate({ ...shop(), version: 1, id, members, insecure: true, dataDir: join(directory, folder, id) }),
          async (app) => {
            assert.equal(await app.read(({ total }) => total.sold, { consistency: 'stale' }), 3)
            await app.backup(join(directory, 'backup'), { stale: true })
          },
        )
    })
})

test('0.5.0: commands do not compute with a withheld field, or with one whose type has changed since', async () => {
  const { directory } = await unpack('0.5.0', 'replicate-withheld')
  const initial = { stats: { sold: 0, refunds: 0 }, price: { cents: 0 } }
  const callAll = (migrations) =>
    using(replicate({ dataDir: join(directory, 'data'), logger: SILENT, initial, commands: TILL_COMMANDS, migrations }), async (app) => {
      const outcomes = {}
      for (const name of Object.keys(TILL_COMMANDS)) outcomes[name] = await app.commands[name]().catch(({ code }) => code)
      return outcomes
    })
  assert.deepEqual(await callAll({}), { refund: 'FEATURE_UNAVAILABLE', charge: 'FEATURE_UNAVAILABLE', sell: 3 })
  const mend = (state) => [(state.stats.refunds ??= 0), (state.price = { cents: 100 * state.price })]
  assert.deepEqual(await callAll({ mend }), { refund: 1, charge: 500, sell: 4 })
})

test("0.2.0: a member that had diverged backs up its state and adopts the majority's", async () => {
  const { directory } = await unpack('0.2.0', 'replicate-diverged')
  const markOf = (app) => app.read(({ mark }) => mark)
  const options = () => ({ ...shop(), commands: { ...shop().commands, mark: () => undefined }, logger: SILENT })
  await usingThree(directory, options, async (apps) => {
    await apps[0].commands.sell('carl')
    await until(async () => (await markOf(apps[2])) === 'majority', { what: "the majority's state", timeoutMs })
    for (const app of apps) assert.equal(await markOf(app), 'majority')
  })
  const copies = readdirSync(directory, { recursive: true }).filter((path) => path.endsWith('.backup'))
  assert.match(copies.join(), /^c\/diverged-\w+\.backup$/)
  await restoreBackup(join(directory, copies[0]), join(directory, 'copy'))
  assert.equal(await using(replicate({ ...options(), dataDir: join(directory, 'copy') }), markOf), 'minority')
})

const ENTRY_POINTS = {
  store: { folder: 'closed', open: (dataDir) => openStore({ dataDir }) },
  replicate: { folder: 'data', open: async (dataDir) => replicate({ ...shop(), version: 1, ...(await placeOf(dataDir)) }) },
  replica: { folder: 'data', open: async (dataDir) => Replica.open({ ...(await placeOf(dataDir)), stateMachine: new Votes() }) },
}

for (const [name, { folder }] of Object.entries(ENTRY_POINTS))
  test(`0.2.0: other entry points refuse the directory of a ${name}, although it does not record its kind`, async () => {
    const dataDir = join((await unpack('0.2.0', name)).directory, folder)
    const before = readdirSync(dataDir)
    for (const [other, { open }] of Object.entries(ENTRY_POINTS))
      if (other !== name) await assert.rejects(open(dataDir), { code: 'DATA_DIRECTORY' })
    assert.deepEqual(readdirSync(dataDir), before)
  })
