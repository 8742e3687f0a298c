// @ts-check
/** Tests applications under Node's permission model, with whichever version of Node.js runs the test. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { appDirectory } from './apps.mjs'

const LIMIT = { timeout: 120_000 }
const has = (/** @type {string} */ flag) => process.allowedNodeEnvironmentFlags.has(flag)
const SWITCH = has('--permission') ? '--permission' : '--experimental-permission'
const NETWORK = has('--allow-net') ? ['--allow-net'] : []
/** Matches Balsa's error on later versions of Node.js, whose permission model forbids fsync entirely. */
const NO_FSYNC = /^CONFIG --permission does not allow Balsa to fsync its files/m

/** @type {Record<string, string>} */
const PROGRAMS = {
  'a single node': `const store = await balsa.openStore({ dataDir }); result = await store.increment('n'); await store.close()`,
  'a cluster member': `const store = await balsa.openStore({ dataDir, ...place }); result = await store.increment('n'); await store.close()`,
  replicate: `const counter = await balsa.replicate({ dataDir, ...place, initial: { n: 0 }, commands: { add: (state) => ++state.n } })
    result = await counter.commands.add(); await counter.close()`,
}

/** @param {import('node:test').TestContext} context @param {string} program */
async function restricted(context, program) {
  const { directory, members, write, start } = await appDirectory(context)
  const dataDir = join(directory, 'data')
  write(
    'app.js',
    `import * as balsa from 'balsa'
    const [dataDir, place] = ${JSON.stringify([dataDir, { id: 'a', members: { a: members.a } }])}
    let result
    try { ${program}; console.log('result', String(result)) } catch (error) { console.log(error.code, error.message) }`,
  )
  const run = async (/** @type {string[]} */ flags) => {
    const app = start([SWITCH, `--allow-fs-read=${root}`, `--allow-fs-read=${directory}`, ...flags, 'app.js'])
    await app.exited
    return app.output()
  }
  return { directory, dataDir, run }
}

for (const [name, program] of Object.entries(PROGRAMS)) {
  test(`${name} names a missing Node.js permission, and works once it is granted`, LIMIT, async (context) => {
    const { dataDir, run } = await restricted(context, program)
    assert.match(await run([...NETWORK, '--allow-worker']), /^CONFIG .*add --allow-fs-write=.*data/m)
    assert.equal(existsSync(dataDir), false)
    const granted = [...NETWORK, `--allow-fs-write=${dataDir}/*`]
    const first = await run([...granted, '--allow-worker'])
    if (Number.parseInt(process.versions.node, 10) >= 24 && NO_FSYNC.test(first)) return assert.equal(existsSync(dataDir), false)
    assert.match(first, /^result 1$/m)
    assert.match(await run(granted), /^result 2$/m)
  })
}

test("Balsa's workers have the application's permissions", LIMIT, async (context) => {
  const internal = join(root, 'packages/host/dist/runtime/worker-options.js')
  const { directory, dataDir, run } = await restricted(
    context,
    `const { Worker } = await import('node:worker_threads')
    const { withoutPreloads } = await import(${JSON.stringify(internal)})
    const code = "for (const path of ['data/inside', 'outside']) process.getBuiltinModule('fs').writeFileSync(path, 'written')"
    await new Promise((resolve, reject) => new Worker(code, { eval: true, ...withoutPreloads() }).on('exit', resolve).on('error', reject))`,
  )
  mkdirSync(dataDir)
  assert.match(await run(['--allow-worker', `--allow-fs-write=${dataDir}`]), /^ERR_ACCESS_DENIED/m)
  assert.deepEqual([readFileSync(join(dataDir, 'inside'), 'utf8'), existsSync(join(directory, 'outside'))], ['written', false])
})
