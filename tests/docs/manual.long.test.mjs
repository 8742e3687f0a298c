// @ts-check
/** Follows the manual with the packed and installed package. Only hosts, ports and paths are replaced. Needs the npm registry. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { LATEST_VERSION } from '@balsa/raft/internal'
import { execute, succeed } from '../compat/checks.mjs'
import { PYTHON } from '../compat/python-checks.mjs'
import { until } from '../support/local-cluster.mjs'
import { root, tool } from '../../scripts/processes.mjs'
import { clusterVersionOf, PREVIOUS, releasedBuild } from '../release/released-build.mjs'
import { codeOf } from './blocks.mjs'
import { evaluate } from './evaluate.mjs'
import { install, openTerminal } from './terminal.mjs'

const APP = codeOf('docs/embedding.md#embedding-the-store', 'js')
const CERTIFICATES = codeOf('docs/access.md#tls', 'sh', 0)
const THREE_MEMBERS = codeOf('docs/deployment.md#three-members-on-one-machine', 'sh')
const ON_PATH = codeOf('docs/deployment.md#the-programs', 'sh')
const STOP_JOBS = 'kill -INT $(jobs -p); wait'
const START_COMMAND = /^ *(balsad .*)\n/m

const hasGrpc = (await execute('sh', ['-c', `protoc --version && ${PYTHON} -c 'import grpc, google.protobuf'`])).code === 0
const project = mkdtempSync(join(tmpdir(), 'balsa-installed-'))
before(async () => {
  await succeed(['npm', 'pack', '--ignore-scripts', '--pack-destination', project], { cwd: root })
  await install(project, [`./${readdirSync(project)[0]}`])
})
after(() => rmSync(project, { recursive: true, force: true }))

/** @param {import('node:test').TestContext} t */
async function newUser(t) {
  const terminal = await openTerminal(t, project)
  const { run, shows } = terminal
  await run(ON_PATH)
  return {
    ...terminal,
    /** Starts instances of app.mjs, and waits for `start number N` for each N. @param {string} command @param {number[]} numbers */
    startApps: async (command, ...numbers) => {
      await run(command)
      for (const number of numbers) await shows(new RegExp(`start number ${number}\n`))
    },
    /** Runs a membership command and, while it waits, the start command that it prints. @param {string} command */
    admit: async (command) => {
      await run(`{ ${command}\n} & waiting=$!`)
      return run(`${(await shows(START_COMMAND))[1]} 2>>joined.log & wait $waiting`)
    },
  }
}

test('embed a cluster, enable TLS and authentication, back up and restore', async (t) => {
  const { run, write, shows, startApps } = await newUser(t)
  const startAll = codeOf('docs/embedding.md#embedding-the-store', 'sh')
  write('app.mjs', APP)
  await startApps(startAll, 1, 2, 3)
  await run(STOP_JOBS)

  await run(CERTIFICATES)
  const backup = codeOf('docs/embedding.md#backup-and-restore', 'js')
  write('app.mjs', `process.on('SIGUSR2', async () => {${backup}})\n${codeOf('docs/embedding.md#tls-and-authentication', 'js')}`)
  await startApps(startAll, 4, 5, 6)
  await run(codeOf('docs/access.md#tls', 'sh', 2))
  assert.match(await run(codeOf('docs/access.md#users-and-roles', 'sh')), /PERMISSION_DENIED/)

  await run('kill -USR2 $!')
  await shows(/^\d+ [\da-f]{64}$/m)
  await run(`ctl root put config/motd lost; ${STOP_JOBS}`)
  await run(codeOf('docs/embedding.md#backup-and-restore', 'sh'))
  await startApps('node app.mjs a &', 7)
  await startApps('node app.mjs b & node app.mjs c &', 8, 9)
  const restored = JSON.parse(await run('ctl app get config/motd -o json'))
  assert.deepEqual([restored.value, restored.revision > 1_000_000_000], ['bye', true])
  assert.match(await run('ctl app put config/motd x || true'), /PERMISSION_DENIED/)
  await run('ctl root member list | grep -cE "voter|leader" # prints 3')
})

test(`upgrade an embedded store of ${PREVIOUS}, and grow it`, async (t) => {
  const { run, write, startApps } = await newUser(t)
  write(
    'old.mjs',
    `import { openStore } from '${releasedBuild().index}'
    const store = await openStore({ dataDir: './data/store-a' })
    await store.put('starts', '40')
    await store.close()`,
  )
  write('app.mjs', APP)
  await run('node old.mjs')
  await run('export BALSA_SECRET=$(openssl rand -hex 32)')
  await startApps('node app.mjs a &', 41)
  await startApps('node app.mjs b & node app.mjs c &', 42, 43)
})

test('balsad with mTLS, authentication and RBAC, from flags and from a config file', async (t) => {
  const { run, write } = await newUser(t)
  assert.match(await run(codeOf('docs/access.md', 'sh')), /PERMISSION_DENIED/)
  write('client.mjs', codeOf('docs/access.md', 'js'))
  await run('node client.mjs # prints bye')
  await run(STOP_JOBS)
  write('balsa.yaml', codeOf('docs/flags.md', 'yaml').replace(/(?<=data-dir: ).*/, 'n1.balsa'))
  await run('BALSA_LISTEN_PEER_URLS=http://127.0.0.1:2380 balsad --config-file balsa.yaml &\nctl app get config/motd # prints bye')
})

test(`upgrade three members from ${PREVIOUS}, and roll back`, async (t) => {
  const { run } = await newUser(t)
  const old = `PATH="${releasedBuild().root}/node_modules/.bin:$PATH"`
  const runs = (/** @type {RegExp} */ pattern) =>
    until(async () => pattern.test(await run('curl -s http://127.0.0.{1,2,3}:2379/status || true')), { what: String(pattern) })
  const runsAt = (/** @type {number} */ version) => runs(new RegExp(`("clusterVersion": ?${version}.*){3}`, 's'))
  await run(`${old}\nbalsad --version | sed -n 1p # prints balsad ${PREVIOUS}\n${THREE_MEMBERS}`)
  await runs(/("ready": ?true.*){3}/s)
  await run(ON_PATH + codeOf('docs/upgrading.md', 'sh', 0))
  await runsAt(clusterVersionOf(PREVIOUS))
  await run(`${old} restart 3`)
  await run(codeOf('docs/upgrading.md', 'sh', 1))
  await runsAt(LATEST_VERSION)
  assert.match(await run(`${old} balsactl snapshot restore before-upgrade.snapshot --data-dir rollback`), / 1 keys/)
})

test('operate a three-member cluster as the manual describes', async (t) => {
  const { run, write, shows, admit } = await newUser(t)
  const ready = (/** @type {string} */ network) =>
    run(`curl -fs --retry 60 --retry-delay 1 --retry-all-errors http://${network}.{1,2,3}:2379/readyz`)
  await run(`export BALSA_LEASE_READS=true\n${THREE_MEMBERS}`)
  await ready('127.0.0')

  await t.test('balsactl and its input formats', async () => {
    assert.match(await run(codeOf('docs/cli.md', 'sh')), /^OK\nhello\nOK\n\{"key":"config\/mode".*leader/s)
    write('txn', codeOf('docs/cli.md', 'text'))
    write('keys', codeOf('docs/cli.md', 'jsonl'))
    write('history', codeOf('docs/cli.md', 'json'))
    assert.equal(await run('balsactl txn <txn || echo $?; balsactl import <keys'), 'FAILURE\nOK\n3\nimported 2 keys\n')
    assert.match(await run('balsactl check-history - <history'), /^linearizable/)
    assert.equal(await run(`balsactl put key v\n${codeOf('docs/reads.md', 'sh')}`), 'OK\nv\nv\nv\nv\n')
  })

  await t.test('Python', { skip: !hasGrpc && 'needs protoc, python3-grpcio and python3-protobuf' }, async () => {
    write('journal.py', codeOf('docs/balsa-v1.md', 'python'))
    await run(`${codeOf('docs/balsa-v1.md', 'sh')}${PYTHON} journal.py\nbalsactl get journal | grep -c line # prints 10`)
  })

  await t.test('doctor, backup and restore', async () => {
    const [offline, online] = codeOf('docs/storage.md#balsactl-doctor', 'sh').split(/\n(.*)/s)
    await run(`${online}${codeOf('docs/backup.md#back-up', 'sh')}balsactl put greeting lost`)
    await run(`for n in 1 2 3; do stop $n; done\n${offline}\nrm -r n?.balsa`)
    for (const n of [1, 2, 3]) {
      await run(codeOf('docs/backup.md#restore', 'sh').replace(/n1(?!=)/g, `n${n}`))
      await run(`${(await shows(START_COMMAND))[1]} >n${n}.log 2>&1 & pid[${n}]=$!`)
    }
    await ready('127.10.0')
    await run('BALSA_ENDPOINTS=10.0.0.1:2379,10.0.0.2:2379\nbalsactl get greeting # prints hello')
  })

  await t.test('migration', async () => {
    await run('balsad --listen-client-urls http://10.0.1.1:2379,http://10.0.1.2:2379 --listen-peer-urls http://10.0.1.1:2380 &')
    // Delete the expiring keys first, because an expiry during the comparison would count as a write to the source.
    const migrate = codeOf('docs/etcd-compatibility.md#migrating-between-clusters', 'sh').trim()
    await run(`balsactl del token || true; balsactl del config/mode || true; ${migrate} &`)
    await shows(/everything is copied; following/)
    assert.match(await run('kill -INT $!; wait $!'), /both are equal/)
    await run('balsactl --endpoints 10.0.1.2:2379 get greeting # prints hello')
  })

  await t.test('membership', async () => {
    assert.match(await admit(codeOf('docs/membership.md#add-a-member', 'sh')), /n4 .*is a voter now/)
    await run(codeOf('docs/membership.md#remove-a-member', 'sh'))
    for (const replace of codeOf('docs/membership.md#replace-a-member', 'sh').trim().split('\n')) {
      await run('stop 3; rm -r n3.balsa')
      assert.match(await admit(replace), /has replaced/)
      await run('pid[3]=$!')
    }
    assert.match(await admit(codeOf('docs/membership.md#witnesses', 'sh')), /is a witness/)
    await run('balsactl member list | cut -f1 | sort | xargs # prints n1 n2 n5 w')
  })
})

test('the example of testing.md passes under Vitest', async (t) => {
  const { run, write } = await newUser(t)
  write('counter.test.ts', codeOf('docs/testing.md', 'ts'))
  assert.match(await run(`"${tool('vitest')}" run`), /Tests +\d+ passed/)
})

test("Nest's cache module keeps its entries in the store, as adapters.md shows", async (t) => {
  const nest = mkdtempSync(join(tmpdir(), 'balsa-nest-'))
  t.after(() => rmSync(nest, { recursive: true, force: true }))
  const packages = ['@nestjs/common@12.9.0', '@nestjs/core@12.9.0', '@nestjs/cache-manager@12.0.6', 'cache-manager@8.0.1', 'keyv@6.3.0']
  await install(nest, ['--ignore-scripts', ...packages])
  symlinkSync(join(project, 'node_modules/balsa'), join(nest, 'node_modules/balsa'))
  const program = `import { CACHE_MANAGER } from '@nestjs/cache-manager'
    import { NestFactory } from '@nestjs/core'
    const store = require('balsa').testStore()
    ${codeOf('docs/adapters.md#keyv-in-nestjs', 'ts')}
    const app = await NestFactory.createApplicationContext(cacheModule, { logger: false, abortOnError: false })
    await app.get(CACHE_MANAGER).set('ann', { admin: true })
    console.log(await app.get(CACHE_MANAGER).get('ann'), (await (await store).range({ prefix: 'keyv/cache/' })).count)
    await app.close()
    await (await store).close()`
  assert.deepEqual((await evaluate(program, {}, nest)).logged, [{ admin: true }, 1])
})
