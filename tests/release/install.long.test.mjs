/** Installs Balsa as a new user would, in empty folders outside the checkout. Tests the committed state, and needs the npm registry. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { execute, succeed } from '../compat/checks.mjs'
import { until } from '../support/local-cluster.mjs'
import { pickPort } from '../support/ports.mjs'
import { deadLinks } from '../../scripts/links.ts'
import { root, signalGroup, tool } from '../../scripts/processes.mjs'

// Remove npm's variables. Under `npm test` they would point nested npm commands at this checkout.
for (const name of Object.keys(process.env)) if (/^npm_(config_(local_)?prefix|package_|lifecycle_)/.test(name)) delete process.env[name]
process.env.PATH = process.env.PATH.split(':')
  .filter((folder) => !folder.startsWith(root))
  .join(':')

const { version } = JSON.parse(await readFile(join(root, 'package.json'), 'utf8'))
const folder = await mkdtemp(join(tmpdir(), 'balsa-install-'))
const clone = join(folder, 'clone')
const tarball = join(clone, `balsa-${version}.tgz`)
const QUIET = ['--no-audit', '--no-fund', '--prefer-offline']
const PNPM_ADD = ['npx', '--yes', 'pnpm@12.32.0', 'add', '--store-dir', join(folder, 'store')]

const FAILOVER = `import assert from 'node:assert/strict'
import { connect } from 'balsa'
const { endpoints, members } = JSON.parse(process.argv[2])
const store = await connect({ endpoints, deadlineMs: 60_000 })
let log = ''
let killed = 0
for (let at = 0; at < 100; at++) {
  const writes = [store.put('key' + at, 'value' + at), store.append('log', at + ';')]
  for (const { endpoint, pid } of members) {
    if (at < 50 || killed > 0) break
    if ((await (await fetch('http://' + endpoint + '/status')).json()).role === 'leader') killed += process.kill(pid, 'SIGKILL')
  }
  await Promise.all(writes)
  log += at + ';'
}
assert.equal(killed, 1)
for (let at = 0; at < 100; at++) assert.equal((await store.get('key' + at)).text(), 'value' + at)
assert.equal((await store.get('log')).text(), log)
await store.close()
`

const TYPED = `import { BalsaError, type KeyValue, openStore, type StateMachine } from 'balsa'
import * as raft from 'RAFT'
const store = await openStore({ dataDir: 'data' })
await store.put('a', 'b')
const entry: KeyValue | null = await store.get('a')
// @ts-expect-error: would compile if the types had resolved to any
export const wrong: number | undefined = entry?.text()
export const same = (machine: raft.StateMachine): StateMachine => machine
console.log(entry?.text(), String(new raft.BalsaError('INVALID', '') instanceof BalsaError))
await store.close()
`

async function newApp(name, install) {
  const cwd = join(folder, name)
  await mkdir(cwd)
  await writeFile(join(cwd, 'package.json'), '{ "type": "module" }')
  await succeed(install, { cwd })
  return cwd
}

async function checkLibrary(cwd, raft = 'balsa/raft') {
  await writeFile(join(cwd, 'typed.ts'), TYPED.replace('RAFT', raft))
  const types = ['--types', 'node', '--typeRoots', join(root, 'node_modules/@types')]
  await succeed([tool('tsc'), '--strict', '--module', 'nodenext', '--target', 'es2022', ...types, 'typed.ts'], { cwd })
  assert.equal(await succeed([process.execPath, 'typed.js'], { cwd }), 'b true\n')
}

async function checkDevCluster(t, cwd, [program, ...args] = ['npx', '--no-install', 'balsactl']) {
  const dev = spawn(program, [...args, 'dev', '--port', String(await pickPort()), '-o', 'json'], { cwd, detached: true })
  t.after(() => signalGroup(dev.pid, 'SIGKILL'))
  const closed = once(dev, 'close')
  let [out, err] = ['', '']
  dev.stdout.on('data', (data) => (out += data))
  dev.stderr.on('data', (data) => (err += data))
  await until(() => (assert.equal(dev.exitCode, null, err), out.endsWith('\n')), { what: 'balsactl dev', timeoutMs: 120_000 })
  const cluster = JSON.parse(out)
  assert.match(await (await fetch(cluster.console, { headers: { accept: 'text/html' } })).text(), /<title>Balsa/)
  await writeFile(join(cwd, 'failover.js'), FAILOVER)
  await succeed([process.execPath, 'failover.js', out], { cwd })
  await until(() => err.includes('restarted'), { what: 'the killed member to be restarted' })

  // Ctrl-C signals the whole process group.
  signalGroup(dev.pid, 'SIGINT')
  await closed
  assert.equal(existsSync(cluster.dataDir), false)
  for (const { pid } of cluster.members) assert.throws(() => process.kill(pid, 0), { code: 'ESRCH' })
}

before(async () => {
  await succeed(['git', 'clone', '--quiet', root, clone])
  const early = await execute('npm', ['pack'], { cwd: clone })
  assert.notEqual(early.code, 0, 'packing without the build tools fails')
  assert.match(early.out + early.err, /Run `npm ci`/)
  await succeed(['npm', 'ci', '--ignore-scripts', ...QUIET], { cwd: clone })
  await succeed(['npm', 'pack'], { cwd: clone })
})
after(() => rm(folder, { recursive: true, force: true }))

for (const [name, source] of Object.entries({ tarball, git: `git+file://${clone}` })) {
  test(`npm install from ${name} gives a working library, types, programs and failover`, async (t) => {
    const cwd = await newApp(name, ['npm', 'install', ...QUIET, source])
    await checkLibrary(cwd)
    assert.equal((await succeed([join(cwd, 'node_modules/.bin/balsad'), '--version'])).split('\n')[0], `balsad ${version}`)
    await checkDevCluster(t, cwd)
  })
}

test('the tarball has no dead link, and packing leaves the clone unchanged', async () => {
  await succeed(['tar', '-xzf', tarball], { cwd: folder })
  const unpacked = join(folder, 'package')
  assert.deepEqual(deadLinks(unpacked, await readdir(unpacked, { recursive: true })), [])
  assert.equal(await succeed(['git', 'status', '--porcelain', '--untracked-files=no'], { cwd: clone }), '')
})

test('pnpm add and npm install -g give working installations', async (t) => {
  const cwd = await newApp('pnpm', [...PNPM_ADD, tarball])
  await checkLibrary(cwd)
  assert.equal(await succeed([join(cwd, 'node_modules/.bin/balsactl'), '--version']), `balsactl ${version}\n`)
  await succeed(['npm', 'install', '--global', '--prefix', join(folder, 'global'), ...QUIET, tarball], { cwd })
  await checkDevCluster(t, cwd, [join(folder, 'global/bin/balsactl')])
})

test('the balsa workspace tarball works alone, and beside the @balsa packages', async () => {
  const packed = join(folder, 'packed')
  await mkdir(packed)
  await succeed(['npm', 'pack', '--workspaces', '--ignore-scripts', '--pack-destination', packed], { cwd: clone })
  await succeed(['npm', 'pack', '--workspace', 'balsa', '--pack-destination', packed], { cwd: clone })
  const contents = async (file) => new Set((await succeed(['tar', '-tf', file])).replaceAll('packages/balsa/', '').split('\n'))
  assert.deepEqual(await contents(join(packed, `balsa-${version}.tgz`)), await contents(tarball))
  assert.equal(existsSync(join(clone, 'packages/balsa/docs')), false)
  const cwd = await newApp('workspaces', ['npm', 'install', ...QUIET, join(packed, `balsa-${version}.tgz`)])
  await checkLibrary(cwd)
  await succeed(['npm', 'install', ...QUIET, ...(await readdir(packed)).map((name) => join(packed, name))], { cwd })
  await checkLibrary(cwd, '@balsa/raft')
})
