/**
 * Operates the ledger of examples/sqlite from the tarball, while clients make transfers.
 * `BALSA_SQLITE_MB=200 node --test tests/process/sqlite.test.mjs` runs it with a large database.
 */
import assert from 'node:assert/strict'
import { appendFileSync, cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { execute, succeed } from '../compat/checks.mjs'
import { codeOf } from '../docs/blocks.mjs'
import { freePorts } from '../support/ports.mjs'
import { packTarball } from '../support/tarball.mjs'
import { Clients, TENANTS } from './sqlite/clients.mjs'
import { FIRST_HOSTS, LedgerService } from './sqlite/service.mjs'

const MB = 1_000_000
const SIZE_MB = Number(process.env['BALSA_SQLITE_MB'] ?? 4)
const MEMO_BYTES = 250_000
/** How far a host's peak memory may rise after the first quarter of the data. A large run fails if a host holds a copy. */
const MAX_GROWTH_MB = 120
const [LARGE, RESTORED, DAMAGED] = TENANTS
/** Node.js, reporting its tests as text and not to this process's runner. */
const NODE = ['env', '-u', 'NODE_TEST_CONTEXT', 'node']
const cwd = mkdtempSync(join(tmpdir(), 'balsa-sqlite-'))

before(async () => {
  const installed = join(cwd, 'node_modules/balsa')
  mkdirSync(installed, { recursive: true })
  await succeed(['tar', '-xzf', await packTarball(cwd), '--strip-components=1', '-C', installed])
  // Borrow the checkout's dependencies. tests/release/install.long.test.mjs covers their installation.
  symlinkSync(join(root, 'node_modules'), join(installed, 'node_modules'))
  for (const target of [cwd, join(cwd, 'next')]) cpSync(join(installed, 'examples/sqlite'), target, { recursive: true })
  appendFileSync(join(cwd, 'next/ledger.mjs'), codeOf('examples/sqlite/README.md', 'js'))
})
after(() => rmSync(cwd, { recursive: true, force: true }))

async function serviceIn(t, data) {
  const options = { maxLogBytes: Math.min(16, SIZE_MB / 8) * MB, divergenceCheckMs: 1000 }
  const service = new LedgerService(cwd, await freePorts(8), { DATA: data, OPTIONS: JSON.stringify(options) })
  t.after(() => service.close())
  return service
}

const runSql = (file, sql) =>
  succeed(
    ['node', '-e', "new (require('node:sqlite').DatabaseSync)(process.argv[1], { timeout: 60000 }).exec(process.argv[2])", file, sql],
    { cwd },
  )

test("the ledger's state machine conforms, and refuses bad commands", async () => {
  assert.match(await succeed([...NODE, join(root, 'tests/process/sqlite/machine-checks.mjs')]), /fail 0/)
})

test("the commands of the ledger's page work, and so does an imported database", async (t) => {
  const service = await serviceIn(t, 'imported')
  service.spawn('sh', '-c', `exec ${codeOf('examples/sqlite/README.md', 'sh', 0)}`)
  await service.healthy(FIRST_HOSTS)
  const commands = codeOf('examples/sqlite/README.md', 'sh', 1).replace(/:800(\d)/g, (_, number) => `:${service.ports[number - 1]}`)
  const { out } = await execute('sh', ['-ec', commands])
  assert.ok(out.endsWith(commands.split('# ')[1]), out)

  await runSql('app.db', "PRAGMA page_size = 1024; PRAGMA journal_mode = WAL; CREATE TABLE accounts AS SELECT 'old' AS name, 7 AS balance")
  await succeed(['node', 'import.mjs', 'app.db', 'imported/legacy.backup'], { cwd })
  await service.call('b', 'restore/legacy')
  for (const name of FIRST_HOSTS) assert.deepEqual(await service.read(name, 'legacy'), { balances: { old: 7 }, transfers: 0 })

  const outcomeOf = async (...request) => {
    const { status, code } = await service.send('a', ...request)
    return { status, code }
  }
  assert.deepEqual(await outcomeOf('write/acme', { type: 'transfer' }), { status: 409, code: 'INVALID' })
  assert.deepEqual(await outcomeOf('move/acme'), { status: 409, code: 'INVALID' })
  assert.deepEqual(await outcomeOf('add-host/e'), { status: 409, code: 'INVALID' })
  assert.deepEqual(await outcomeOf('create'), { status: 409, code: 'INVALID' })
  await service.call('c', 'delete/acme')
  assert.deepEqual(await outcomeOf('read/acme'), { status: 409, code: 'GROUP_UNKNOWN' })
})

test("the groups guide's host finds its group again after a restart", async () => {
  const [port] = await freePorts(1)
  const code = codeOf('docs/groups.md#your-own-state-machine', 'js')
  writeFileSync(join(cwd, 'groups.mjs'), code.replace('7001', port).replace("'data/", "'groups/"))
  for (const visits of [1, 2])
    assert.equal(await succeed(['env', `BALSA_SECRET=${'s'.repeat(32)}`, ...NODE, 'groups.mjs'], { cwd }), `${visits} [ 'acme' ]\n`)
})

test("the Replica guide's machines keep their votes across a restart and refuse others, and its test passes", async () => {
  const [port] = await freePorts(1)
  const run = (code) => {
    writeFileSync(join(cwd, 'guide.mjs'), code.replace('7001', port).replaceAll("'data/", "'guide/"))
    return succeed(['env', `BALSA_SECRET=${'s'.repeat(32)}`, ...NODE, 'guide.mjs'], { cwd })
  }
  for (const output of ['1 1\n', '2 2\n']) assert.equal(await run(codeOf('docs/replica.md#a-machine-in-memory', 'js')), output)
  rmSync(join(cwd, 'guide'), { recursive: true })
  writeFileSync(join(cwd, 'votes.mjs'), codeOf('docs/replica.md#a-machine-on-disk', 'js', 0))
  const onDisk = codeOf('docs/replica.md#a-machine-on-disk', 'js', 1)
  assert.equal(await run(onDisk), 'ok 1\n')
  assert.equal(await run(onDisk.replace('voter-17', 'voter-18')), 'ok 2\n')
  assert.match(await run(codeOf('docs/replica.md#test-it', 'js')), /a wiped member gets all votes/)
  assert.equal(await run(codeOf('docs/replica.md#deploy-a-new-version', 'js')), '2\n')
  await assert.rejects(run(onDisk), /requires machineVersion 2, but this program has 1/)
  rmSync(join(cwd, 'guide/a/raft'), { recursive: true })
  await runSql('guide/a/state/votes.db', 'DROP TABLE applied')
  await assert.rejects(run(onDisk), /no applied index: import them with Replica.createBackup/)
})

const FEE = { type: 'fee', account: 'fees', amount: 1 }

/** What an operator does or suffers, in this order. `clients.progress()` waits for further transfers of every tenant. */
const STEPS = {
  async 'kill -9 of a leader'(service, clients) {
    const { leader } = (await service.healthy()).find(({ name }) => name === LARGE)
    await service.stop('SIGKILL', leader)
    await clients.progress()
    service.start(leader)
  },
  async 'kill -9 of all hosts'(service) {
    await service.stop('SIGKILL', ...FIRST_HOSTS)
    for (const name of FIRST_HOSTS) service.start(name)
  },
  async 'Ctrl-C, while the successor waits'(service, clients) {
    const earlier = service.hosts.c
    const from = service.output.length
    service.start('c')
    await service.until('the successor to wait', () => service.output.includes('waiting for the data directory', from))
    await clients.progress()
    await service.stop('SIGINT', earlier)
  },
  async 'a fourth host, and a move to it'(service) {
    await service.call('b', `add-host/d/${service.addresses.d}`)
    service.start('d')
    await service.call('c', `move/${LARGE}/a/d`)
    assert.ok((await service.call('a', `read/${LARGE}`)).balances, 'a host without a member serves the tenant')
  },
  async 'a lost disk, and kill -9 when a snapshot has arrived'(service) {
    await service.stop('SIGKILL', 'b')
    rmSync(join(cwd, 'data/b'), { recursive: true })
    service.start('b')
    await service.until('a snapshot', () => service.filesOf('b').some((name) => /^groups.*\.snap(shot)?$/.test(name)))
    await service.stop('SIGKILL', 'b')
    service.start('b')
  },
  async 'a restore'(service, clients) {
    const backupBegan = clients.now()
    await service.call('b', `backup/${RESTORED}`)
    const backupEnded = clients.now()
    await clients.progress()
    const restoreBegan = clients.now()
    await service.call('c', `restore/${RESTORED}`)
    clients.restored(RESTORED, { backupBegan, backupEnded, restoreBegan, restoreEnded: clients.now() })
  },
  async 'a changed balance in one copy'(service) {
    const { file } = (await service.copiesOn('a')).find(({ tenant }) => tenant === DAMAGED)
    await runSql(file, "UPDATE accounts SET balance = balance + 1 WHERE name = 'fees'")
    await service.untilFailed('a', [DAMAGED], 'CORRUPT')
    await service.call('a', `move/${DAMAGED}/a/a`)
  },
  async 'a rolling deploy that adds a command'(service, clients) {
    for (const name of ['b', 'd', 'a', 'c']) {
      const { code } = await service.sendUntilDecided('b', `write/${LARGE}`, FEE)
      assert.equal(code, name === 'b' ? 'INVALID' : 'FEATURE_UNAVAILABLE')
      await service.stop('SIGINT', name)
      service.start(name, 'next')
      await service.healthy()
    }
    for (const tenant of TENANTS) {
      const isApplied = async () => (await service.sendUntilDecided('b', `write/${tenant}`, FEE)).code !== 'FEATURE_UNAVAILABLE'
      await service.until('the new command', isApplied)
      clients.charged(tenant, FEE)
    }
  },
  async 'a start of the old program'(service, clients) {
    await service.stop('SIGINT', 'b')
    service.start('b')
    await service.untilFailed('b', TENANTS, 'NEWER_VERSION')
    await clients.progress()
    await service.stop('SIGINT', 'b')
    service.start('b', 'next')
  },
}

test(`the ledger applies each transfer once, and keeps ${SIZE_MB} MB, whatever happens to its hosts`, async (t) => {
  const service = await serviceIn(t, 'data')
  const clients = new Clients(service)
  let limitMb
  const checkMemory = (step) => {
    const peaks = service.peakMemoryBytes().map((bytes) => Math.round(bytes / MB))
    console.log(`${Math.round(performance.now() / 1000)} s, after ${step}: peak memory ${peaks.join(', ')} MB`)
    limitMb ??= Math.max(...peaks) + MAX_GROWTH_MB
    assert.ok(Math.max(...peaks) <= limitMb, `after ${step}, the hosts have needed ${peaks.join(', ')} MB`)
  }
  for (const name of FIRST_HOSTS) service.start(name)
  await service.healthy()
  await clients.createTenants()
  for (let quarter = 1; quarter <= 4; quarter++) {
    for (let bytes = 0; bytes < (SIZE_MB * MB) / 4; bytes += MEMO_BYTES) await clients.transferWithId(LARGE, MEMO_BYTES)
    checkMemory(`${(SIZE_MB * quarter) / 4} MB`)
  }
  await clients.during(async () => {
    for (const [name, step] of Object.entries(STEPS)) {
      await step(service, clients)
      await service.healthy()
      await clients.progress()
      checkMemory(name)
    }
  })
  await service.call('d', `backup/${LARGE}`)
  await service.call('d', `restore/${LARGE}`)
  const groups = await service.healthy()
  checkMemory('a restore of the large tenant')
  await service.stop('SIGINT', ...Object.keys(service.hosts))
  const copies = (await Promise.all(Object.keys(service.hosts).map((name) => service.copiesOn(name)))).flat()
  for (const { name, hosts } of groups) {
    const own = copies.filter(({ tenant }) => tenant === name)
    assert.deepEqual(new Set(own.map(({ host }) => host)), new Set(hosts), `the hosts that have a copy of ${name}`)
    assert.equal(own.length, hosts.length, `the copies of ${name}`)
    for (const copy of own) assert.deepEqual(copy.rows, own[0].rows, `${name} differs on ${copy.host}`)
    console.log(name, clients.verify(name, own[0].rows))
  }
})
