// @ts-check
/** Tests applications under Node's permission model. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { LocalCluster } from '../support/local-cluster.mjs'
import { appDirectory } from './apps.mjs'

const LIMIT = { timeout: 120_000 }

/** @type {Record<string, string>} */
const PROGRAMS = {
  'a single node': `const store = await balsa.openStore({ dataDir }); result = await store.increment('n'); await store.close()`,
  'a cluster member': `const store = await balsa.openStore({ dataDir, ...place }); result = await store.increment('n'); await store.close()`,
  'a shared store': `const store = await balsa.openStore({ dataDir, shared: true }); result = await store.increment('n'); await store.close()`,
  replicate: `const counter = await balsa.replicate({ dataDir, ...place, version: 1, initial: { n: 0 }, commands: { add: (state) => ++state.n } })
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
  const run = async (/** @type {string[]} */ flags, env = {}) => {
    const app = start(['--permission', `--allow-fs-read=${root}`, `--allow-fs-read=${directory}`, ...flags, 'app.js'], env)
    await app.exited
    return app.output()
  }
  return { directory, dataDir, run }
}

for (const [name, program] of Object.entries(PROGRAMS)) {
  test(`${name} refuses to start with or without the other permissions, and creates nothing`, LIMIT, async (context) => {
    const { dataDir, run } = await restricted(context, program)
    for (const flags of [[], ['--allow-net', '--allow-worker', `--allow-fs-write=${dataDir}/*`]])
      assert.match(await run(flags), /^CONFIG --permission does not allow Balsa to fsync its files/m)
    assert.equal(existsSync(dataDir), false)
  })
}

test('connect names the missing --allow-net, and works once it is granted', LIMIT, async (context) => {
  const { directory, run } = await restricted(
    context,
    `const store = await balsa.connect({ endpoints: process.env.ENDPOINTS.split(',') }); result = await store.increment('n'); await store.close()`,
  )
  const cluster = await LocalCluster.start({ directory: join(directory, 'cluster'), size: 1 })
  try {
    const env = { ENDPOINTS: cluster.endpoints.join() }
    assert.match(await run([], env), /^CONFIG .*add --allow-net/m)
    assert.match(await run(['--allow-net'], env), /^result 1$/m)
  } finally {
    await cluster.destroy()
  }
})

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
