// @ts-check
/** Scripts, deploys and test files that open one shared store at the same time. */
import { pickPort } from '../../support/ports.mjs'
import { equal, includes } from '../checks.mjs'
import { firstResponse, serving, underLoad } from './project.mjs'

/** @typedef {import('./project.mjs').Project} Project */

const SCRIPT = `import { store } from './store.mjs'
console.log(await store.increment('count'))
await store.close()`

/** @param {Project} project */
export async function scripts(project) {
  await project.install()
  await project.writeSharedStore()
  project.write('count.mjs', SCRIPT)
  const count = () => project.run([process.execPath, 'count.mjs'])
  await project.check('eight runs of a command at once', async () => {
    const counts = (await Promise.all(Array.from({ length: 8 }, count))).map(Number)
    equal(counts.sort((a, b) => a - b).join(''), '12345678')
  })
  let port = project.ports.get('3001')
  const old = project.start(['app.mjs'])
  await project.check('a script, a REPL and balsactl beside the server', async () => {
    equal((await firstResponse(port, '/')).text, '9')
    equal(await count(), '10')
    const repl = project.start(['--interactive'])
    repl.type(`'count ' + await (await import('./store.mjs')).store.increment('count')\n`)
    await repl.until('count 11', 120_000)
    await repl.end('SIGKILL')
    includes(await project.run([project.bin('balsactl'), '--endpoints', './data', 'get', 'count']), '11')
  })
  await project.check("a deploy that awaits the new process's health fails no request", async () => {
    const next = await pickPort()
    project.edit('app.mjs', String(port), String(next))
    project.edit('app.mjs', '  store.increment', "  if (request.url === '/health') return response.end()\n  store.increment")
    await serving(project.start(['app.mjs']), 'SIGINT', async () => {
      await underLoad(
        () => port,
        () => firstResponse(next, '/health'),
      )
      port = next
      await underLoad(
        () => port,
        async () => equal(await old.end('SIGINT'), 0),
      )
    })
  })
  await old.end('SIGKILL')
}

/** A test that ends only when all four files have the store open. @param {string} runner */
const testOf = (runner) => `
test('shares the store', async () => {
  const store = await openStore({ dataDir: './data', shared: true })
  await store.increment('${runner}')
  while ((await store.json().get('${runner}')) < 4) await new Promise((wake) => setTimeout(wake, 50))
  await store.close()
})`

/** @param {Project} project */
export async function testFiles(project) {
  await project.install('jest@30.5.2', 'vitest@5.1.2')
  const imports = (/** @type {string} */ from) => `import { test } from '${from}'\nimport { openStore } from 'balsa'`
  const parallel = ['--maxWorkers=4', '--testTimeout=120000']
  const vitest = { type: 'mjs', head: imports('vitest') }
  const runners = [
    { name: 'vitest-forks', ...vitest, command: [project.bin('vitest'), 'run', ...parallel] },
    { name: 'vitest-threads', ...vitest, command: [project.bin('vitest'), 'run', '--pool=threads', ...parallel] },
    { name: 'jest', type: 'js', head: "const { openStore } = require('balsa')", command: [project.bin('jest'), ...parallel] },
    { name: 'node', type: 'mjs', head: imports('node:test'), command: [process.execPath, '--test', '--test-concurrency=4'] },
  ]
  for (const { name, type, head, command } of runners) {
    const files = [1, 2, 3, 4].map((number) => `${name}/${number}.test.${type}`)
    for (const file of files) project.write(file, head + testOf(name))
    await project.check(`four test files at once (${name})`, () => project.run([...command, ...files]))
  }
}
