/** Tests the ways in which applications load the package. `npm run compat -- apps` does the same with the real tools. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { hashSync } from 'bcryptjs'
import { rolldown } from 'rolldown'
import { WebSocket } from 'ws'
import { entryPoints } from '../../scripts/bundle.ts'
import { root } from '../../scripts/processes.mjs'
import { appDirectory } from './apps.mjs'

const LIMIT = { timeout: 180_000 }
const require = createRequire(import.meta.url)
const commonJs = (name) => require(join(root, `packages/balsa/dist/bundle/${name}.cjs`))

test('import and require give the same exports of one copy', async () => {
  assert.equal(require('balsa').openStore, (await import('balsa')).openStore)
  for (const { name, file } of entryPoints()) {
    const declared = new Set(Object.keys(await import(pathToFileURL(file).href)))
    for (const built of [commonJs(name), await import(`balsa/${name}`)]) assert.deepEqual(new Set(Object.keys(built)), declared, name)
  }
})

for (const [kind, load] of Object.entries({ 'ES modules': (name) => import(`balsa/${name}`), CommonJS: commonJs })) {
  test(`${kind}: a class or function is the same from every entry point`, async () => {
    assert.equal((await load('index')).Member, (await load('server')).Member)
    // Exports that are one function in the unbundled build must also be one function in the bundle.
    const copies = new Map()
    for (const { name, file } of entryPoints()) {
      const built = await load(name)
      for (const [key, original] of Object.entries(await import(pathToFileURL(file).href))) {
        if (typeof original !== 'function') continue
        if (!copies.has(original)) copies.set(original, built[key])
        assert.equal(built[key], copies.get(original), `${key} from balsa/${name}`)
        if (String(original).startsWith('class ')) assert.equal(built[key].name, original.name)
      }
    }
    const store = await (await load('index')).testStore()
    await store.put('k', 'v')
    assert.ok((await store.get('k')) instanceof (await load('kv')).KeyValue)
    await store.close()
  })
}

test('BalsaError recognizes the errors of another copy', async () => {
  const { file } = entryPoints().find(({ name }) => name === 'index')
  const [One, Other] = [commonJs('index').BalsaError, (await import(pathToFileURL(file).href)).BalsaError]
  assert.notEqual(One, Other)
  assert.deepEqual([new One('INVALID', '') instanceof Other, new Error('') instanceof Other], [true, false])
})

test('require works while an import is loading, and resolves to the file that tracers find', LIMIT, async (context) => {
  const { write, start } = await appDirectory(context)
  write('plugin.cjs', `exports.balsa = require('balsa'); exports.file = require.resolve('balsa').split('/').at(-1)`)
  write(
    'app.js',
    `const [balsa, plugin] = await Promise.all([import('balsa'), import('./plugin.cjs')])
    console.log(plugin.file, String(balsa.connect === plugin.balsa.connect))`,
  )
  const app = start(['app.js'])
  assert.deepEqual([await app.exited, app.output()], [0, 'index.cjs true\n'])
})

test('the CommonJS build needs no ES module loader', LIMIT, async (context) => {
  const { members, write, start } = await appDirectory(context)
  write(
    'app.cjs',
    `require('balsa').openStore({ dataDir: 'data', id: 'a', members: { a: '${members.a}' } }).then(async (store) => {
      console.log(require.resolve('balsa').split('/').at(-1), String(await store.increment('n')))
      await store.close()
    })`,
  )
  const app = start(['--no-experimental-require-module', 'app.cjs'])
  assert.deepEqual([await app.exited, app.output()], [0, 'index.cjs 1\n'])
})

for (const [format, file] of Object.entries({ cjs: 'app.cjs', esm: 'app.mjs' })) {
  test(
    `an application bundle (${format}) can use the worker thread, WebSockets and bcrypt without node_modules`,
    LIMIT,
    async (context) => {
      const { directory, members, write, start } = await appDirectory(context)
      write(
        'app.js',
        `import { openStore } from 'balsa'
      // The threads for disk work have a small heap.
      process.on('worker', ({ resourceLimits }) => resourceLimits.maxYoungGenerationSizeMb !== 1 && console.log('thread'))
      openStore({ clientAddress: '${members.b}', ...JSON.parse(process.argv[2]) }).then(() => console.log('open'))`,
      )
      const transform = format === 'cjs' ? { define: { 'import.meta.url': 'undefined' } } : {}
      const bundle = await rolldown({ input: join(directory, 'app.js'), platform: 'node', transform })
      await bundle.write({ file: join(directory, file), format, codeSplitting: false })
      await bundle.close()
      rmSync(join(directory, 'node_modules'))
      const post = async (path, body) =>
        (await fetch(`http://${members.b}/v3/auth/${path}`, { method: 'POST', body: JSON.stringify(body) })).json()

      for (const options of [{ dataDir: 'single' }, { dataDir: 'member', id: 'a', insecure: true, members: { a: members.a } }]) {
        const app = start([file, JSON.stringify(options)])
        await app.prints(/open\n/)
        assert.equal(app.output(), options.id ? 'thread\nopen\n' : 'open\n')
        const socket = new WebSocket(`ws://${members.b}/v3/watch`)
        await once(socket, 'open')
        socket.send(JSON.stringify({ create_request: { key: btoa('k'.repeat(100)) } }))
        assert.match(String(await once(socket, 'message')), /"created":true/)
        socket.terminate()
        await post('user/add', { name: 'root', hashedPassword: btoa(hashSync('password', 4)) })
        await post('user/grant', { user: 'root', role: 'root' })
        await post('enable', {})
        assert.match(JSON.stringify(await post('authenticate', { name: 'root', password: 'password' })), /"token":/)
        assert.equal((await post('authenticate', { name: 'root', password: 'wrong' })).token, undefined)
        app.child.kill('SIGKILL')
        await app.exited
      }
    },
  )
}

test('the bundle of an application that only connects omits the server', LIMIT, async (context) => {
  const { directory, write } = await appDirectory(context)
  write('app.js', `export { BalsaError, connect } from 'balsa'`)
  const bundle = await rolldown({ input: join(directory, 'app.js'), platform: 'node' })
  const { output } = await bundle.generate({ codeSplitting: false })
  await bundle.close()
  assert.deepEqual([/\bSessionStore\b/.test(output[0].code), /\bRaftCore\b/.test(output[0].code)], [true, false])
})

test('openStore rejects a secret on a runtime without TLS pre-shared keys, and warns about ":memory:"', LIMIT, async (context) => {
  const { members, write, start } = await appDirectory(context)
  write(
    'app.js',
    `import { openStore } from 'balsa'
    await (await openStore({ dataDir: ':memory:' })).close()
    process.versions.bun = '1.5.0'
    await openStore({ dataDir: 'data', id: 'a', members: ${JSON.stringify(members)}, secret: process.env.BALSA_SECRET })`,
  )
  const app = start(['app.js'])
  assert.equal(await app.exited, 1)
  assert.match(app.output(), /testStore.*Bun does not support.*CONFIG.*tlsFiles/s)
})
