// @ts-check
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, truncateSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { BALSACTL, until } from '../support/local-cluster.mjs'
import { pickPort } from '../support/ports.mjs'
import { appDirectory } from './apps.mjs'

const IDS = ['a', 'b', 'c']

/** Each process counts the commands that it sends, and so does the state. A lost or duplicated command makes the counts differ. */
const PROGRAM = `
import { replicate } from 'balsa'
const commands = { count: (counts, writer) => counts.set(writer, (counts.get(writer) ?? 0) + 1).get(writer) }
const app = await replicate({ ...JSON.parse(process.argv[1]), version: 1, initial: new Map(), commands })
for (let sent = 1; ; sent++) {
  const counted = await app.commands.count(process.pid)
  console.log(JSON.stringify({ sent, counted, role: app.status().role }))
}`

test('replicate() applies every command once through kill -9 of the leader', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'balsa-replicate-'))
  const ports = [await pickPort(), await pickPort(), await pickPort()]
  const members = Object.fromEntries(['a', 'b', 'c'].map((id, at) => [id, `127.0.0.1:${ports[at]}`]))
  /** @type {string[]} */
  const wrong = []
  /** @param {string} id */
  const start = (id) => {
    const options = { id, members, dataDir: join(directory, id), secret: 's'.repeat(32), snapshots: { maxLogBytes: 8000 } }
    const child = spawn(process.execPath, ['--input-type=module', '-e', PROGRAM, JSON.stringify(options)], {
      cwd: import.meta.dirname,
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    const exited = once(child, 'exit')
    const kill = () => {
      child.kill('SIGKILL')
      return exited
    }
    const instance = { id, kill, sent: 0, counted: 0, role: '' }
    createInterface(child.stdout).on('line', (line) => {
      Object.assign(instance, JSON.parse(line))
      if (instance.sent !== instance.counted) wrong.push(line)
    })
    return instance
  }
  const instances = Object.keys(members).map(start)
  context.after(async () => {
    await Promise.all(instances.map(({ kill }) => kill()))
    rmSync(directory, { recursive: true, force: true })
  })
  const progress = () => {
    const before = instances.map(({ sent }) => sent)
    return until(() => instances.every(({ sent }, at) => sent > (before[at] ?? 0) + 50), { what: 'commands on every instance' })
  }
  await progress()
  for (let round = 0; round < 3; round++) {
    const leader = await until(() => instances.find(({ role }) => role === 'leader'), { what: 'a leader' })
    assert.ok(leader)
    await leader.kill()
    instances[instances.indexOf(leader)] = start(leader.id)
    await progress()
  }
  assert.deepEqual(wrong, [])
})

test('a command that blocks for several election timeouts takes effect once, while other commands keep arriving', async (context) => {
  const { members, write, start } = await appDirectory(context)
  write(
    'app.js',
    `import { replicate } from 'balsa'
    const id = process.argv[2]
    const slow = (state) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000) && ++state.slow
    const options = { id, dataDir: id, members: ${JSON.stringify(members)}, timeoutMs: Infinity }
    const app = await replicate({ ...options, version: 1, initial: { slow: 0, ticks: 0 }, commands: { slow, tick: (state) => ++state.ticks } })
    process.stdin.once('data', async () => console.log('slow ' + (await app.commands.slow()) + '.'))
    console.log('ready', await app.commands.tick())
    for (;;) await app.commands.tick()`,
  )
  const apps = Object.keys(members).map((id) => start(['app.js', id]))
  for (const app of apps) await app.prints(/ready/)
  for (const [at, app] of apps.entries()) {
    app.child.stdin.write('go')
    assert.equal((await app.prints(/slow (\d+)\./))?.[1], String(at + 1))
  }
})

/** Runs each line of its input as an expression, and prints the result or the error. */
const CONSOLE = `
import { createInterface } from 'node:readline'
import { replicate } from 'balsa'
const commands = {
  add: (state) => ++state.n,
  late: (state) => void setTimeout(() => (state.n = 0)),
  hang() { for (;;); },
  reject: () => [1].forEach(async () => JSON.parse('!')),
}
const app = await replicate({ ...JSON.parse(process.argv[2]), version: 1, initial: { n: 0 }, commands })
const stale = () => app.read(({ n }) => n, { consistency: 'stale' })
createInterface(process.stdin).on('line', async (line) => {
  const result = await eval('(async () => ' + line.slice(line.indexOf(' ')) + ')()').catch(({ code, message }) => code + ': ' + message)
  console.log('result', line.split(' ')[0], JSON.stringify(result ?? null))
})`

/** @param {import('node:test').TestContext} context */
async function consoles(context) {
  const site = await appDirectory(context)
  site.write('app.js', CONSOLE)
  const running = new Map()
  let lines = 0
  /** @param {string} id @param {object} options */
  const start = (id, options = { id, members: site.members }) =>
    running.set(id, site.start(['app.js', JSON.stringify({ dataDir: id, ...options })]))
  /** @param {string} id @param {string} code */
  async function run(id, code) {
    running.get(id).child.stdin.write(`${++lines} ${code}\n`)
    return JSON.parse((await running.get(id).prints(new RegExp(`result ${lines} (.*)\n`)))[1])
  }
  /** @param {string} id */
  const kill = (id) => running.get(id).child.kill('SIGKILL') && running.get(id).exited
  for (const id of IDS) start(id)
  for (const id of IDS) await run(id, 'app.commands.add()')
  return { ...site, launch: site.start, running, start, run, kill }
}

test('a member that restarts without a quorum never serves or backs up an older state than it served before', async (context) => {
  const { directory, launch, start, run, kill } = await consoles(context)
  /** @param {string} name */
  async function restored(name) {
    assert.equal(await launch([BALSACTL, 'snapshot', 'restore', `${name}.backup`, '--data-dir', name]).exited, 0)
    start(name, {})
    return run(name, 'stale()')
  }
  await run('a', 'app.close()')
  await kill('a')
  start('a')
  assert.equal(await run('a', '{ for (let left = 20; left > 0; left--) await app.commands.add(); return stale() }'), 23)
  // Kill c, so that the next commit requires the entry to be on a's disk.
  await kill('c')
  await run('b', 'app.commands.add()')
  assert.equal(await run('a', 'app.read(({ n }) => n)'), 24)
  for (const id of ['b', 'a']) await kill(id)
  start('a')
  assert.equal(await run('a', 'stale()'), 24)
  assert.equal(typeof (await run('a', "app.backup('killed.backup', { stale: true })")).omittedEntries, 'number')

  // Simulate a power loss, after which the record of the applied index cannot be trusted.
  await kill('a')
  truncateSync(join(directory, 'a', 'applied'))
  start('a')
  assert.match(await run('a', 'stale()'), /^TOO_STALE/)
  assert.match(await run('a', "app.backup('lost.backup', { stale: true })"), /^TOO_STALE/)
  assert.equal((await run('a', "app.backup('lost.backup', { uncommitted: true })")).omittedEntries, 0)
  assert.deepEqual([await restored('killed'), await restored('lost')], [24, 24])
})

test('a command that changes the state after it returns, rejects or hangs affects at most one member', async (context) => {
  const { apps, running, start, run, kill } = await consoles(context)
  let total = 3
  for (const name of ['late', 'reject', 'hang']) {
    await run('b', "app.transferLeadership('a')")
    const outcome = run('b', `app.commands.${name}()`)
    if (name === 'late') {
      assert.equal(await outcome, null)
      await until(() => apps.some(({ output }) => output().includes('command "late" changed the state after')), { what: 'the report' })
    } else {
      const isInterrupted = () => apps.some(({ output }) => output().includes('interrupted a command'))
      if (name === 'hang') await until(isInterrupted, { what: 'the interruption' }).then(() => kill('a'))
      await running.get('a').exited
      start('a')
      assert.match(await outcome, new RegExp(`^OUTCOME_UNKNOWN.*command "${name}" may have hung or ended member a,`))
    }
    for (const id of IDS) assert.equal(await run(id, 'app.commands.add()'), ++total)
  }
})
