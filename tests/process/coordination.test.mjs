// @ts-check
/** Runs the coordination examples, `balsactl lock` and `balsactl elect` as processes against a real cluster, and kills or freezes them. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { EventEmitter } from 'node:events'
import { cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { runInNewContext } from 'node:vm'
import { connect } from '../../packages/balsa/dist/index.js'
import { LocalCluster, until } from '../support/local-cluster.mjs'
import { root } from '../../scripts/processes.mjs'
import { codeOf } from '../docs/blocks.mjs'

const directory = mkdtempSync(join(tmpdir(), 'balsa-coordination-'))
cpSync(join(root, 'examples'), directory, { recursive: true })
symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'))
/** @type {LocalCluster | null} */
let cluster = null
/** @type {Set<import('node:child_process').ChildProcess>} */
const running = new Set()
let endpoints = ''

before(async () => {
  cluster = await LocalCluster.start({ directory: join(directory, 'cluster') })
  endpoints = cluster.members.map(({ endpoint }) => endpoint).join(',')
})
after(async () => {
  for (const child of running) child.kill('SIGKILL')
  await cluster?.close()
  rmSync(directory, { recursive: true, force: true })
})

/** @param {readonly string[]} args @param {Record<string, string>} [environment] */
function start(args, environment = {}) {
  const env = { ...process.env, BALSA_ENDPOINTS: endpoints, TTL_MS: '1500', ...environment }
  const child = spawn(process.execPath, [...args], { cwd: directory, stdio: ['ignore', 'pipe', 'pipe'], env })
  running.add(child)
  const state = { output: '' }
  child.stdout.on('data', (data) => (state.output += data))
  child.stderr.on('data', (data) => (state.output += data))
  /** @type {Promise<number | null>} */
  const exited = new Promise((resolve) => {
    child.once('exit', (code) => {
      running.delete(child)
      resolve(code)
    })
  })
  const read = () => state.output
  return {
    child,
    read,
    exited,
    lines: () => read().split('\n').slice(0, -1),
    /** @param {string | RegExp} what */
    says: (what) => until(() => (typeof what === 'string' ? read().includes(what) : what.test(read())), { what: `${what} in: ${read()}` }),
    stop: async () => {
      child.kill('SIGTERM')
      assert.equal(await exited, 0, read())
    },
  }
}

/** @param {string} name @param {Record<string, string>} [environment] @param {readonly string[]} [args] */
const example = (name, environment = {}, args = []) => start([`coordination/${name}.mjs`, ...args], environment)
const balsactl = (/** @type {string[]} */ ...args) => start([join(root, 'packages/balsa/bin/balsactl.js'), ...args])

/** @param {string[]} args */
async function answer(...args) {
  const { exited, read } = balsactl(...args)
  const code = await exited
  return { code, text: read().trim() }
}

/** Connects a client in the test's own process. @param {import('node:test').TestContext} context */
async function storeOf(context) {
  const store = await connect({ endpoints: endpoints.split(',') })
  context.after(() => store.close())
  return store
}

test('the cron example runs each tick on one of its instances', async () => {
  // Use a long TTL, because a lost lease could run a tick twice.
  const instances = [1, 2].map(() => example('cron', { PATTERN: '* * * * * *', TTL_MS: '600000' }))
  const ticks = () => instances.flatMap(({ lines }) => lines().map((line) => Date.parse(line.split(' ')[1] ?? '')))
  await until(() => ticks().length >= 3, { what: 'three ticks' })
  const seen = ticks()
  assert.equal(new Set(seen).size, seen.length)
  assert.ok(seen.every((tick) => tick % 1000 === 0))
  for (const { child } of instances) child.kill('SIGTERM')
  await Promise.all(instances.map(({ exited }) => exited))
})

test('a leader hands over at SIGTERM, and a frozen leader is replaced and cannot write again', async () => {
  const first = example('leader', { NAME: 'first' })
  const second = example('leader', { NAME: 'second' })
  const leads = /I lead, with token (\d+)/
  const leader = await until(() => [first, second].find(({ read }) => leads.test(read())), { what: 'a leader' })
  const other = leader === first ? second : first
  await other.says(leader === first ? 'first leads' : 'second leads')
  leader.child.kill('SIGSTOP')
  await other.says(leads)
  await until(async () => (await answer('get', 'mailer-log')).text.includes(String(leads.exec(other.read())?.[1])), {
    what: 'work by the new leader',
  })
  leader.child.kill('SIGCONT')
  await leader.says('I stop')
  // The former leader campaigns again, and takes over when the other one leaves.
  await other.stop()
  assert.match(other.read(), /I stop/)
  await until(() => leader.read().match(/I lead/g)?.length === 2, { what: 'the first one again' })
  const tokens = (await answer('get', 'mailer-log')).text.split(' ').map(Number)
  assert.deepEqual(
    tokens,
    [...tokens].sort((a, b) => a - b),
  )
  await leader.stop()
})

test('presence reports instances that join and instances that die', async () => {
  const ann = example('presence', { NAME: 'ann' })
  await ann.says('present: ann\n')
  const bob = example('presence', { NAME: 'bob' })
  await ann.says('present: ann, bob\n')
  await bob.says('present: ann, bob\n')
  const before = ann.lines().length
  bob.child.kill('SIGKILL')
  await until(() => ann.lines().slice(before).includes('present: ann'), { what: 'the end of bob' })
  await ann.stop()
})

test('presence lists entries beyond the first page', async (context) => {
  const store = await storeOf(context)
  const lease = await store.lease(60_000)
  // A page ends after the entry that brings it to 1 MiB.
  await store.put('presence/a', new Uint8Array(1024 * 1024), { lease: lease.id })
  await store.put('presence/b', '', { lease: lease.id })
  assert.equal((await store.range({ prefix: 'presence/' })).more, true)
  const guest = example('presence', { NAME: 'zoe' })
  await guest.says(/present: .*\n/)
  await guest.stop()
  await lease.release()
  assert.match(guest.read(), /^present: a, b\b/)
})

test('the presence recipe keeps one key per open tab, and none for a tab that closes before its put completes', async (context) => {
  const store = await storeOf(context)
  const lease = await store.lease(60_000)
  const recipe = codeOf('docs/recipes/mirrors.md#connected-users', 'js')
  const app = { get: (/** @type {string} */ _path, /** @type {unknown} */ handler) => handler }
  /** @type {(request: object, response: EventEmitter) => Promise<void>} */
  const handle = runInNewContext(recipe, { app, store, lease, randomUUID })
  const keys = async () => (await store.range({ prefix: 'presence/' })).entries.filter((entry) => entry.lease === lease.id).length
  const [first, second, brief] = [new EventEmitter(), new EventEmitter(), new EventEmitter()]
  for (const tab of [first, second]) await handle({ user: { id: 'dora' } }, tab)
  assert.equal(await keys(), 2)
  first.emit('close')
  await until(async () => (await keys()) === 1, { what: 'the end of one tab' })
  const handled = handle({ user: { id: 'emil' } }, brief)
  brief.emit('close')
  await handled
  second.emit('close')
  await until(async () => (await keys()) === 0, { what: 'the end of all' })
  await lease.release()
})

test('the config example follows changes, and ignores an invalid configuration', async () => {
  const follower = example('config')
  await follower.says('using {"requestsPerSecond":10}')
  assert.equal((await answer('put', 'config/limits', '{"requestsPerSecond":20}')).code, 0)
  await follower.says('using {"requestsPerSecond":20}')
  await answer('put', 'config/limits', '{"requestsPerSecond":-1}')
  await follower.says('kept {"requestsPerSecond":20}: requestsPerSecond must be above 0')
  await follower.stop()
  const late = example('config')
  await late.says('kept {"requestsPerSecond":10}: requestsPerSecond must be above 0')
  await late.stop()
})

test('each job completes once, even if its worker dies', async () => {
  const names = Array.from({ length: 20 }, (_, at) => `job ${at}`)
  const workers = Array.from({ length: 3 }, () => example('jobs', { WORK_MS: '30' }, ['work']))
  assert.equal(await example('jobs', {}, ['add', ...names.slice(0, 10)]).exited, 0)
  await until(() => workers.some(({ read }) => read() !== ''), { what: 'a first job' })
  workers[0]?.child.kill('SIGKILL')
  assert.equal(await example('jobs', {}, ['add', ...names.slice(10)]).exited, 0)
  const done = async () => (await answer('get', '--prefix', 'results/')).text.match(/job \d+/g) ?? []
  await until(async () => (await done()).length >= names.length, { what: 'all jobs', intervalMs: 200 })
  assert.deepEqual((await done()).sort(), [...names].sort())
  const told = workers.flatMap(({ lines }) => lines())
  assert.equal(new Set(told).size, told.length, 'none was finished twice')
  for (const worker of workers.slice(1)) await worker.stop()
})

test("balsactl lock runs one command at a time, passes the fencing token, and returns the command's exit code", async () => {
  const script = 'console.log(process.env.BALSA_LOCK_KEY, process.env.BALSA_FENCING_TOKEN); setTimeout(() => process.exit(7), 100)'
  const runs = Array.from({ length: 3 }, () => balsactl('lock', 'cli', '--', process.execPath, '-e', script))
  for (const { exited } of runs) assert.equal(await exited, 7)
  const tokens = runs.map(({ read }) => {
    const [, key, token] = /^(cli\/[0-9a-f]+) (\d+)\n$/.exec(read()) ?? []
    assert.ok(key, read())
    return Number(token)
  })
  assert.equal(new Set(tokens).size, 3)
  const holder = balsactl('lock', 'cli')
  await holder.says(/^cli\/[0-9a-f]+\n/)
  const late = await answer('lock', '--wait', '300ms', 'cli', '--', 'true')
  assert.equal(late.code, 4, late.text)
  await holder.stop()
})

test("balsactl lock stops the command when the lock's key is deleted", async () => {
  const script = 'console.log(process.env.BALSA_LOCK_KEY); setInterval(() => 0, 1000)'
  const holder = balsactl('lock', 'broken', '--', process.execPath, '-e', script)
  await holder.says(/^broken\/[0-9a-f]+\n/)
  assert.equal((await answer('del', holder.read().trim())).code, 0)
  assert.equal(await holder.exited, 1)
  assert.match(holder.read(), /LEASE_LOST/)
})

test('balsactl elect leads while its command runs, and others can listen', async () => {
  const listener = balsactl('elect', '--listen', 'cli-boss')
  const leader = balsactl('elect', '--value', 'me', 'cli-boss', '--', process.execPath, '-e', 'setInterval(() => 0, 1000)')
  await listener.says(/^\n?me\n/)
  leader.child.kill('SIGTERM')
  assert.equal(await leader.exited, 128 + 15)
  await listener.says(/me\n\n/)
  await listener.stop()
})

test("the presence, cron and job examples survive an outage that is longer than a call's deadline", async () => {
  assert.ok(cluster)
  const { members } = cluster
  const guest = example('presence', { NAME: 'carl' })
  const worker = example('jobs', {}, ['work'])
  // Make the TTL longer than a call's deadline, so that calls time out before the lease expires.
  const leader = example('cron', { PATTERN: '* * * * * *', TTL_MS: '60000' })
  await leader.says('tick')
  await guest.says('present: carl')
  assert.equal(await example('jobs', {}, ['add', 'a job before']).exited, 0)
  await worker.says('done: a job before')
  for (const member of members) await cluster.kill(member)
  // Wait until a call has reached its deadline. Only the presence example prints that; the queue's worker waits silently.
  await guest.says('retrying: ')
  for (const member of members) await cluster.start(member)
  for (const member of members) await cluster.ready(member)
  await until(async () => (await answer('get', '--prefix', 'presence/')).text.includes('carl'), { what: 'carl' })
  assert.equal(await example('jobs', {}, ['add', 'a job after']).exited, 0)
  await worker.says('done: a job after')
  const ticks = leader.lines().length
  await until(() => leader.lines().length > ticks, { what: `another tick behind: ${leader.read()}` })
  for (const each of [guest, worker, leader]) await each.stop()
})
