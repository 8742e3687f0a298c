// @ts-check
/** Tests upgrading a `replicate` cluster from the previous release, one member at a time. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { replicate } from 'balsa'
import { root } from '../../scripts/processes.mjs'
import { appDirectory } from '../process/apps.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'

/** The upgrade step for a cluster that runs on loopback without a secret. */
const WITHOUT_SECRET = { BALSA_SECRET: '', BALSA_INSECURE: 'true' }

const LIMIT = { timeout: 240_000 }
const IDS = ['a', 'b', 'c']
const OLD = pathToFileURL(releasedBuild().index).href
/** The newest cluster version with a rule for `replicate`, whose clusters stay at it. */
const VERSION = 6
const NEW = 'balsa'

/** An application that keeps sending counted commands in the background, and runs the call named on each line of its input. */
const PROGRAM = `
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
const { replicate } = await import(process.argv[2])
const { migrated = [], fields = {}, fee = 1, ...options } = JSON.parse(process.argv[3])
class Refused extends Error {}
const commands = {
  count: ({ counts }, writer) => counts.set(writer, (counts.get(writer) ?? 0) + 1).get(writer),
  add: (state) => ++state.first.n && state.second.n,
  charge: () => 100 + fee,
  refuse: () => { throw new Refused() },
}
const shared = { n: 0 }
if (migrated.length > 0) options.migrations = Object.fromEntries(migrated.map((name) => [name, (state) => (state.mark = name)]))
const initial = { counts: new Map(), first: shared, second: shared, ...fields }
// A member that lacks a migration goes on serving, so that its calls are routed to the other release.
const app = await replicate({ ...options, refuseWhenOutdated: false, timeoutMs: Infinity, initial, commands })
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
async function oldCluster(context, first = {}) {
  const site = await appDirectory(context)
  site.write('app.js', PROGRAM)
  const running = new Map()
  let [lines, sum] = [0, 0]
  /** @param {string} id @param {string} release */
  const start = (id, release, options = {}) =>
    running.set(id, site.start(['app.js', release, JSON.stringify({ id, dataDir: id, members: site.members, ...options })], WITHOUT_SECRET))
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
  for (const id of IDS) start(id, OLD, first)
  await check()
  return {
    site,
    ask,
    /** Kills a member, and returns the output of a start that fails. @param {string} id @param {string} release */
    async failedStart(id, release) {
      running.get(id).child.kill('SIGKILL')
      await running.get(id).exited
      start(id, release)
      assert.equal(await running.get(id).exited, 1)
      return running.get(id).output()
    },
    askAll: (/** @type {string} */ call) => Promise.all(IDS.map((id) => ask(id, call))),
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

test(
  `a cluster of ${PREVIOUS} without a version gets one member by member, and each call runs its own member's code`,
  LIMIT,
  async (context) => {
    const { askAll, deploy, failedStart } = await oldCluster(context)
    assert.match(await failedStart('b', NEW), /a cluster needs the option version/)
    await deploy('b', NEW, { version: 1, fee: 2 })
    assert.deepEqual(await askAll('charge'), [101, 102, 101])
    await deploy('a', NEW, { version: 1, fee: 2 })
    assert.deepEqual(await askAll('charge'), [102, 102, 101])
    await deploy('a', OLD)
    assert.deepEqual(await askAll('charge'), [101, 102, 101])
    for (const id of ['c', 'a']) await deploy(id, NEW, { version: 1, fee: 2 })
    assert.deepEqual(await askAll('charge'), [102, 102, 102])
  },
)

test(`replicate upgrades from ${PREVIOUS} under load, and rolls back`, LIMIT, async (context) => {
  const { site, ask, askAll, deploy } = await oldCluster(context, { version: 1 })
  await ask('a', 'backup')
  for (const id of IDS) await deploy(id, NEW, { version: 1, ...(id === 'c' && { maxClusterVersion: VERSION }) })
  assert.deepEqual(await askAll('version'), [VERSION, VERSION, VERSION])
  // Run the migration under the old release first. During the upgrade that follows, new members serve calls under an old leader.
  const migrated = ['first']
  for (const release of [OLD, NEW]) for (const id of IDS) await deploy(id, release, { version: 2, migrated })
  assert.deepEqual(await askAll('marked'), ['first', 'first', 'first'])
  await deploy('b', NEW, { version: 3, migrated: ['first', 'second'], fields: { added: 1 } })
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
