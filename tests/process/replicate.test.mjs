// @ts-check
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { until } from '../../scripts/local-cluster.mjs'
import { pickPort } from '../../scripts/ports.mjs'
import { appDirectory } from './apps.mjs'

/** Each process numbers its commands, and the state counts them: a lost or doubled command makes the two differ. */
const PROGRAM = `
import { replicate } from 'balsa'
const commands = { count: (counts, writer) => counts.set(writer, (counts.get(writer) ?? 0) + 1).get(writer) }
const app = await replicate({ ...JSON.parse(process.argv[1]), initial: new Map(), commands })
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

test('a command that blocks for several election timeouts takes effect once, beside other commands', async (context) => {
  const { members, write, start } = await appDirectory(context)
  write(
    'app.js',
    `import { replicate } from 'balsa'
    const id = process.argv[2]
    const slow = (state) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000) && ++state.slow
    const options = { id, dataDir: id, members: ${JSON.stringify(members)}, timeoutMs: Infinity }
    const app = await replicate({ ...options, initial: { slow: 0, ticks: 0 }, commands: { slow, tick: (state) => ++state.ticks } })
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
