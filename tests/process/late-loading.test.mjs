/** A program loads only the code that it uses, and code that loads late works under a test runner's fakes. */
import assert from 'node:assert/strict'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { appDirectory } from './apps.mjs'

const LIMIT = { timeout: 180_000 }

for (const shared of [false, true]) {
  test(`a single node loads none of Node's modules for TLS, HTTP and DNS (shared: ${shared})`, LIMIT, async (context) => {
    const { write, start } = await appDirectory(context)
    write(
      'app.cjs',
      `require('balsa').openStore({ dataDir: 'data', shared: ${shared}, worker: false }).then(async (store) => {
        await store.put('key', 'value')
        await store.close()
        const loaded = process.moduleLoadList.filter((name) => /^NativeModule (crypto|tls|https?|http2|dns)$/.test(name))
        console.log(loaded.join())
      })`,
    )
    const app = start(['app.cjs'])
    assert.deepEqual([await app.exited, app.output()], [0, 'NativeModule crypto\n'])
  })
}

/** Classes that stand for the larger parts of the code. */
const PARTS = ['SessionStore', 'RaftCore', 'KvStateMachine', 'CommandMachine', 'EtcdStore', 'World']
const PRINT_PARTS = `
  const code = Object.keys(require.cache).map((file) => require('node:fs').readFileSync(file, 'latin1')).join()
  console.log(${JSON.stringify(PARTS)}.filter((name) => code.includes(name + ' = class')).join())`
const MACHINE = '{ apply: () => 1, query: () => 1, async *snapshot() {}, async restore() {} }'
const PROGRAM = 'version: 1, initial: { n: 0 }, commands: { add: (state) => ++state.n }'

for (const [call, parts] of Object.entries({
  "openStore({ dataDir: 'data' })": 'SessionStore,RaftCore,KvStateMachine',
  // The member has a thread of its own.
  "openStore({ dataDir: 'data', shared: true })": 'SessionStore',
  [`Replica.open({ dataDir: 'data', id: 'a', members: { a: process.argv[2] }, stateMachine: ${MACHINE} })`]: 'SessionStore,RaftCore',
  [`replicate({ dataDir: 'data', ${PROGRAM} })`]: 'SessionStore,RaftCore,CommandMachine',
  [`testCluster({ ${PROGRAM} })`]: 'SessionStore,RaftCore,KvStateMachine,CommandMachine,World',
})) {
  test(`a program loads only what it uses: ${call.slice(0, 44)}`, LIMIT, async (context) => {
    const { members, write, start } = await appDirectory(context)
    write('app.cjs', `require('balsa').${call}.then((opened) => opened.close()).then(() => { ${PRINT_PARTS} })`)
    const app = start(['app.cjs', members.a])
    assert.deepEqual([await app.exited, app.output()], [0, `${parts}\n`])
  })
}

for (const opening of [
  "openStore({ dataDir: 'data', shared: true }).then(() => balsa.openStore({ dataDir: 'data', shared: true }))",
  `Replica.open({ dataDir: 'data', id: 'a', members: { a: process.argv[2] }, stateMachine: ${MACHINE} })`,
  `replicate({ dataDir: 'data', ${PROGRAM} })`,
]) {
  test(`a backup says to restart after a deploy has deleted the package's files: ${opening.slice(0, 12)}`, LIMIT, async (context) => {
    const { directory, members, write, start } = await appDirectory(context)
    cpSync(new URL('.', import.meta.resolve('balsa')), join(directory, 'copy'), { recursive: true })
    write(
      'app.cjs',
      `const balsa = require('./copy/index.cjs')
      balsa.${opening}.then(async (opened) => {
        require('node:fs').rmSync('copy', { recursive: true })
        await opened.backup('saved').catch(({ code, hint }) => console.log(code, hint))
        process.exit()
      })`,
    )
    const app = start(['app.cjs', members.a])
    await app.exited
    assert.match(app.output(), /^UNAVAILABLE Restart this process/)
  })
}

test('a test cluster with files works under fake timers that were installed after the import', LIMIT, async (context) => {
  const { write, start } = await appDirectory(context)
  write(
    'app.js',
    `import { testCluster } from 'balsa'
    const open = () => ({ ...${MACHINE}, apply: (batch) => batch.map(({ command }) => command[0]), durable: { appliedIndex: 0, flush() {} } })
    const { nextTick } = process
    process.nextTick = () => undefined
    const cluster = await testCluster({ size: 1, open })
    const result = await cluster.propose(Uint8Array.of(3))
    await cluster.close()
    process.nextTick = nextTick
    console.log(String(result))`,
  )
  const app = start(['app.js'])
  assert.deepEqual([await app.exited, app.output()], [0, '3\n'])
})

test('test clusters work after a test runner has emptied the module cache, as `jest.resetModules` does', LIMIT, async (context) => {
  const { write, start } = await appDirectory(context)
  write(
    'app.cjs',
    `const { replicate, testCluster } = require('balsa')
    async function main() {
      await (await replicate({ dataDir: 'data', ${PROGRAM} })).close()
      for (const seed of [1, 2]) {
        for (const file of Object.keys(require.cache)) if (file.endsWith('.cjs')) delete require.cache[file]
        const cluster = await testCluster({ seed, ${PROGRAM} })
        console.log(String(await cluster.commands.add()))
        await cluster.close()
      }
    }
    main()`,
  )
  const app = start(['app.cjs'])
  assert.deepEqual([await app.exited, app.output()], [0, '1\n1\n'])
})
