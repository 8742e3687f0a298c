// @ts-check
/** Tests upgrading `replicate` clusters from the real releases since 0.2.0, one member at a time. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { replicate } from 'balsa'
import { until } from '../support/local-cluster.mjs'
import { root } from '../../scripts/processes.mjs'
import { appDirectory } from '../process/apps.mjs'
import { clusterVersionOf, releasedBuild, releasesSince } from './released-build.mjs'

const LIMIT = { timeout: 240_000 }
const IDS = ['a', 'b', 'c']
const OLD = pathToFileURL(releasedBuild('0.2.0').index).href
/** The newest cluster version with a rule for `replicate`. An upgraded cluster need not go beyond it. */
const SCHEMA_VERSION = 6
const LATER = releasesSince('0.3.0').map((name) => ({
  version: Math.min(clusterVersionOf(name), SCHEMA_VERSION),
  name,
  release: pathToFileURL(releasedBuild(name).index).href,
}))
const NEW = 'balsa'

/** An application that keeps sending counted commands in the background, and runs the call named on each line of its input. */
const PROGRAM = `
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
const { replicate } = await import(process.argv[2])
const { migrated = [], fields = {}, ...options } = JSON.parse(process.argv[3])
class Refused extends Error {}
const commands = {
  count: ({ counts }, writer) => counts.set(writer, (counts.get(writer) ?? 0) + 1).get(writer),
  add: (state) => ++state.first.n && state.second.n,
  fill: (state) => (state.text = 'x'.repeat(3e6)).length,
  mark: (state) => (state.mark = options.id === 'c' ? 'minority' : 'majority'),
  draw: (state) => (state.mark = Math.random()),
  refuse: () => { throw new Refused() },
}
const shared = { n: 0 }
if (migrated.length > 0) options.migrations = Object.fromEntries(migrated.map((name) => [name, (state) => (state.mark = name)]))
const initial = { counts: new Map(), first: shared, second: shared, ...fields }
const app = await replicate({ ...options, timeoutMs: Infinity, initial, commands })
const calls = { ...app.commands, version: async () => app.status().clusterVersion, marked: () => app.read(({ mark }) => mark), close: app.close }
calls.added = () => app.read(({ added }) => added)
calls.backup = () => app.backup('state.backup')
createInterface(process.stdin).on('line', async (line) => {
  const result = await calls[line.split(' ')[0]]().catch((error) => (error instanceof Refused ? 'own class' : error.message))
  console.log(line, JSON.stringify(result ?? null))
})
for (let sent = 1; ; sent++, await sleep(5)) {
  const counted = await app.commands.count(process.pid).catch(() => new Promise(() => {}))
  if (counted !== sent) console.log('miscounted')
}`

/** @param {import('node:test').TestContext} context */
async function oldCluster(context, first = OLD) {
  const site = await appDirectory(context)
  site.write('app.js', PROGRAM)
  const running = new Map()
  let [lines, sum] = [0, 0]
  /** @param {string} id @param {string} release */
  const start = (id, release, options = {}) =>
    running.set(id, site.start(['app.js', release, JSON.stringify({ id, dataDir: id, members: site.members, ...options })]))
  /** @param {string} id @param {string} call */
  async function ask(id, call) {
    const line = `${call} ${++lines}`
    running.get(id).child.stdin.write(`${line}\n`)
    return JSON.parse((await running.get(id).prints(new RegExp(`${line} (.*)\n`)))[1])
  }
  async function check() {
    for (const id of IDS) assert.deepEqual([await ask(id, 'add'), await ask(id, 'refuse')], [++sum, 'own class'])
    for (const { output } of site.apps) assert.doesNotMatch(output(), /miscounted/)
  }
  for (const id of IDS) start(id, first)
  await check()
  return {
    site,
    ask,
    askAll: (/** @type {string} */ call) => Promise.all(IDS.map((id) => ask(id, call))),
    switched: () =>
      until(async () => (await ask('a', 'version')) >= SCHEMA_VERSION || undefined, { what: 'the switch', timeoutMs: 60_000 }).then(check),
    /** Restarts a member on `release`. Member b is killed to make it replay its log. @param {string} id @param {string} release */
    async deploy(id, release, options = {}) {
      if (id !== 'b') await ask(id, 'close')
      running.get(id).child.kill('SIGKILL')
      await running.get(id).exited
      start(id, release, options)
      await check()
    },
  }
}

test('replicate upgrades from 0.2.0 under load, and can roll back until the cluster version rises', LIMIT, async (context) => {
  const { site, ask, askAll, deploy, switched } = await oldCluster(context)
  await ask('a', 'fill')
  for (const id of IDS) await deploy(id, NEW, id === 'c' ? { maxClusterVersion: 2 } : {})
  assert.deepEqual(await askAll('version'), [2, 2, 2])
  for (const release of [OLD, NEW]) for (const id of IDS) await deploy(id, release)
  await switched()
  assert.deepEqual(await askAll('fill'), [3e6, 3e6, 3e6])
  const drawn = await ask('b', 'draw')
  await deploy('b', NEW)
  assert.deepEqual(await askAll('marked'), [drawn, drawn, drawn])
  for (const { output } of site.apps) assert.doesNotMatch(output(), /diverged/)
})

for (const { version, name, release: previous } of LATER) {
  test(`replicate upgrades from ${name} under load, and rolls back until the cluster version rises`, LIMIT, async (context) => {
    const { site, ask, askAll, deploy, switched } = await oldCluster(context, previous)
    await ask('a', 'backup')
    for (const id of IDS) await deploy(id, NEW, id === 'c' ? { maxClusterVersion: version } : {})
    assert.deepEqual(await askAll('version'), [version, version, version])
    // Run the migration under the old release first. During the upgrade that follows, new members serve calls under an old leader.
    const migrated = ['first']
    for (const release of [previous, NEW]) for (const id of IDS) await deploy(id, release, { migrated })
    await switched()
    assert.deepEqual(await askAll('marked'), ['first', 'first', 'first'])
    await deploy('b', NEW, { migrated: ['first', 'second'], fields: { added: 1 } })
    assert.deepEqual([await askAll('marked'), await askAll('added')], [Array(3).fill('second'), [1, 1, 1]])
    for (const { output } of site.apps) assert.doesNotMatch(output(), /diverged/)

    const restore = site.start([join(root, 'packages/balsa/bin/balsactl.js'), 'snapshot', 'restore', 'state.backup', '--data-dir', 'copy'])
    assert.equal(await restore.exited, 0, restore.output())
    const copy = await replicate({
      dataDir: join(site.directory, 'copy'),
      initial: { first: { n: 0 } },
      commands: { get: ({ first }) => first.n },
    })
    const restored = await copy.commands.get()
    await copy.close()
    assert.equal(restored, 3)
  })

  test(`a program and its state from ${name} evolve without a deleted or generated key being added`, LIMIT, async (context) => {
    const { directory } = await appDirectory(context)
    const ignore = () => undefined
    const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore }
    /** @typedef {{ n: number, stock: Record<string, number> }} Shop */
    const commands = { sellOut: (/** @type {Shop} */ state) => void (state.stock = {}), get: (/** @type {Shop} */ state) => state }
    const migrations = { count: (/** @type {Shop} */ state) => ++state.n }
    let starts = 0
    /** @param {typeof replicate} open */
    async function start(open, fields = {}, options = {}) {
      const seeds = { users: { [`u${++starts}`]: 'admin' }, keys: { [crypto.randomUUID()]: 'admin' } }
      const initial = { n: 0, stock: { apple: 1, 4006381333931: 5 }, ...seeds, ...fields }
      const app = await open({ dataDir: join(directory, 'a'), logger, initial, commands, ...options })
      try {
        if (starts === 1) await app.commands.sellOut()
        return await app.commands.get()
      } finally {
        await app.close()
      }
    }
    const old = (await import(previous)).replicate
    await start(old)
    const stored = await start(old, {}, { migrations })
    assert.deepEqual([stored.n, stored.stock], [1, {}])
    assert.deepEqual(await start(replicate, {}, { migrations }), stored)
    // Only release 0.3.0 let a program drop a migration.
    assert.deepEqual(await start(replicate, { visits: 0 }, version === 3 ? {} : { migrations }), { ...stored, visits: 0 })
  })
}

test('commands do not compute with a field that 0.5.0 has withheld, or whose type has changed since', LIMIT, async (context) => {
  const { directory } = await appDirectory(context)
  const ignore = () => undefined
  const commands = {
    refund: (/** @type {any} */ state) => ++state.stats.refunds,
    charge: (/** @type {any} */ state) => state.price.cents,
    sell: (/** @type {any} */ state) => ++state.stats.sold,
  }
  /** @param {typeof replicate} open @param {object} initial */
  async function callAll(open, initial, migrations = {}, names = Object.keys(commands)) {
    const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore }
    const app = await open({ dataDir: join(directory, 'a'), logger, initial, commands, migrations })
    const calls = Object.entries(app.commands).filter(([name]) => names.includes(name))
    const results = await Promise.all(calls.map(([, call]) => call().catch(({ code }) => code)))
    await app.close()
    return results
  }
  const old = (await import(pathToFileURL(releasedBuild('0.5.0').index).href)).replicate
  await callAll(old, { stats: { sold: 0, views: 0 }, price: 5 }, {}, ['sell'])
  await callAll(old, { stats: { sold: 0, refunds: 0 }, price: 5 }, {}, ['sell'])
  const initial = { stats: { sold: 0, refunds: 0 }, price: { cents: 0 } }
  assert.deepEqual(await callAll(replicate, initial), ['FEATURE_UNAVAILABLE', 'FEATURE_UNAVAILABLE', 3])
  const mend = (/** @type {any} */ state) => [(state.stats.refunds ??= 0), (state.price = { cents: 100 * state.price })]
  assert.deepEqual(await callAll(replicate, initial, { mend }), [1, 500, 4])
})

for (const { name, release, snapshots } of [
  { name: '0.2.0', release: OLD, snapshots: {} },
  { name: '0.2.0', release: OLD, snapshots: { maxLogBytes: 1000, trailingEntries: 0 } },
  ...LATER.filter(({ version }) => version < SCHEMA_VERSION).map((each) => ({ ...each, snapshots: {} })),
]) {
  test(`${name} refuses a directory at a newer version, and leaves it usable (${JSON.stringify(snapshots)})`, LIMIT, async (context) => {
    const { directory, members } = await appDirectory(context)
    const commands = { add: (/** @type {{ n: number }} */ state, /** @type {string} */ text) => ++Object.assign(state, { text }).n }
    const options = { id: 'a', members: { a: members.a }, dataDir: join(directory, 'a'), snapshots, initial: { n: 0 }, commands }
    /** @param {typeof replicate} open */
    async function addTen(open) {
      const counter = await open(options)
      try {
        for (let left = 9; left > 0; left--) await counter.commands.add('x'.repeat(1e6))
        return await counter.commands.add('')
      } finally {
        await counter.close()
      }
    }
    const old = (await import(release)).replicate
    assert.deepEqual([await addTen(old), await addTen(replicate)], [10, 20])
    await assert.rejects(addTen(old), { name: 'BalsaError' })
    assert.equal(await addTen(replicate), 30)
  })
}

test("a member that diverged under 0.2.0 reports it, backs up its state and adopts the majority's", LIMIT, async (context) => {
  const { site, ask, askAll, deploy, switched } = await oldCluster(context)
  await ask('a', 'mark')
  assert.deepEqual(await askAll('marked'), ['majority', 'majority', 'minority'])
  for (const id of IDS) await deploy(id, NEW)
  await switched()
  await site.apps.at(-1)?.prints(/state had diverged/)
  await deploy('c', NEW)
  assert.deepEqual(await askAll('marked'), ['majority', 'majority', 'majority'])

  const copies = IDS.flatMap((id) => readdirSync(join(site.directory, id)).map((name) => `${id}/${name}`)).filter((path) =>
    path.endsWith('.backup'),
  )
  assert.match(copies.join(), /^c\/diverged-\w+\.backup$/)
  const restore = site.start([join(root, 'packages/balsa/bin/balsactl.js'), 'snapshot', 'restore', ...copies, '--data-dir', 'copy'])
  assert.equal(await restore.exited, 0, restore.output())
  const copy = await replicate({ dataDir: join(site.directory, 'copy'), initial: { mark: '' }, commands: { get: ({ mark }) => mark } })
  const kept = await copy.commands.get()
  await copy.close()
  assert.equal(kept, 'minority')
})
