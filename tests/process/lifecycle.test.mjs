// @ts-check
/** Lifecycle tests that need a separate process: the limit on open files, preloads, and a blocked event loop. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { appDirectory } from './apps.mjs'

const LIMIT = { timeout: 150_000 }

/** Code that opens each entry point, configured so that every write opens a new file. */
const OPENINGS = {
  'openStore in a worker': 'await openStore({ dataDir: "data", id: "a", members, insecure: true, maxLogBytes: 1, logger })',
  'a single openStore': 'await openStore({ dataDir: "data", maxLogBytes: 1, logger })',
  replicate:
    '(await replicate({ dataDir: "data", snapshots: { maxLogBytes: 1 }, logger, initial: { n: 0 }, commands: { increment: (s) => ++s.n } })).commands',
}

for (const [name, opening] of Object.entries(OPENINGS)) {
  test(`${name} resumes after the application has used up all file descriptors`, LIMIT, async (context) => {
    const { directory, members, write } = await appDirectory(context)
    write(
      'app.js',
      `import { closeSync, openSync } from 'node:fs'
      import { setTimeout as sleep } from 'node:timers/promises'
      import { openStore, replicate } from 'balsa'
      const members = { a: '${members.a}' }
      let log = ''
      const logger = { debug() {}, info() {}, warn() {}, error: (_, message) => (log += message) }
      const counter = ${opening}
      const calls = [await counter.increment('n')]
      const held = []
      while (log === '') {
        try { for (;;) held.push(openSync('app.js')) } catch {}
        calls.push(counter.increment('n'))
        await sleep(100)
      }
      for (const descriptor of held) closeSync(descriptor)
      await Promise.all(calls)
      console.log(log, (await counter.increment('n')) - calls.length === 1 ? 'counted' : 'miscounted')
      process.exit()`,
    )
    const options = { cwd: directory, timeout: 120_000 }
    const { stdout, stderr } = spawnSync('sh', ['-c', 'ulimit -n 1024 && exec "$0" app.js', process.execPath], options)
    assert.match(String(stdout), /^out of file descriptors.* counted\n$/, String(stderr))
  })
}

test("worker threads do not run the application's preloads", LIMIT, async (context) => {
  const { members, write, start } = await appDirectory(context)
  write('pre.cjs', `require('node:fs').writeSync(1, 'preloaded\\n')`)
  write(
    'app.js',
    `import { openStore } from 'balsa'
    const clustered = await openStore({ dataDir: process.pid + 'a', id: 'a', members: { a: '${members.a}' } })
    const single = await openStore({ dataDir: process.pid + 'b', clientAddress: '${members.b}' })
    const added = await fetch('http://${members.b}/v3/auth/user/add', { method: 'POST', body: '{"name":"u","password":"p"}' })
    console.log(String(added.status))
    await Promise.all([clustered.close(), single.close()])`,
  )
  for (const app of [() => start(['-r', './pre.cjs', 'app.js']), () => start(['app.js'], { NODE_OPTIONS: '--require ./pre.cjs' })]) {
    const { exited, output } = app()
    assert.deepEqual([await exited, output()], [0, 'preloaded\n200\n'])
  }
})

test('replicate reports a command that never returns by name, and does not rerun it after a restart', LIMIT, async (context) => {
  const { write, start } = await appDirectory(context)
  write(
    'app.js',
    `import { replicate } from 'balsa'
    const rootOf = (state, node) => {
      while (state.parents.has(node)) node = state.parents.get(node)
    }
    const link = (state, node, parent) => state.parents.set(node, parent).size
    const tree = await replicate({ dataDir: 'data', initial: { parents: new Map() }, commands: { link, rootOf } })
    console.log('links ' + (await tree.commands.link(process.argv[2], process.argv[2])))
    if (process.argv[2] === 'broken') await tree.commands.rootOf('broken')
    await tree.close()`,
  )
  const broken = start(['app.js', 'broken'])
  await broken.prints(/command "rootOf" has been running/)
  broken.child.kill('SIGKILL')
  await broken.exited
  const again = start(['app.js', 'again'])
  assert.deepEqual([await again.exited, again.output()], [0, 'links 2\n'])
})
