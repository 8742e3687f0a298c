/**
 * Runs examples/sqlite from the tarball on Node.js 24, through crashes, a wiped member, an overlapping restart and a restore.
 * `BALSA_SQLITE_MB=200 node --test tests/process/sqlite.test.mjs` runs it with a large database.
 */
import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { execute, succeed } from '../compat/checks.mjs'
import { preferCondaForge } from '../compat/programs.mjs'
import { codeOf } from '../docs/blocks.mjs'
import { freePorts } from '../support/ports.mjs'
import { packTarball } from '../support/tarball.mjs'
import { NAMES, SqlService } from './sqlite/service.mjs'

const MB = 1_000_000
const SIZE_MB = Number(process.env['BALSA_SQLITE_MB'] ?? 4)
const ROW_BYTES = 250_000
/** How far a member's peak memory may rise after the first quarter of the data. A large run fails if a member holds a copy. */
const MAX_GROWTH_MB = 120
/** Node.js 24, reporting its tests as text and not to this process's runner. */
const NODE = ['env', '-u', 'NODE_TEST_CONTEXT', 'node']
const cwd = mkdtempSync(join(tmpdir(), 'balsa-sqlite-'))

before(async () => {
  await preferCondaForge('node', 'nodejs=24', 'node-24')
  const installed = join(cwd, 'node_modules/balsa')
  mkdirSync(installed, { recursive: true })
  await succeed(['tar', '-xzf', await packTarball(cwd), '--strip-components=1', '-C', installed])
  // Borrow the checkout's dependencies. tests/release/install.long.test.mjs covers their installation.
  symlinkSync(join(root, 'node_modules'), join(installed, 'node_modules'))
  cpSync(join(installed, 'examples/sqlite'), cwd, { recursive: true })
})
after(() => rmSync(cwd, { recursive: true, force: true }))

async function serviceIn(t, data) {
  const service = new SqlService(cwd, await freePorts(6), { DATA: data, MAX_LOG_BYTES: String(Math.min(16, SIZE_MB / 8) * MB) })
  t.after(() => service.close())
  return service
}

const runSql = (file, sql) =>
  succeed(['node', '-e', "new (require('node:sqlite').DatabaseSync)(process.argv[1]).exec(process.argv[2])", file, sql], { cwd })

const restore = (file, data) =>
  succeed(['node', 'node_modules/balsa/packages/balsa/bin/balsactl.js', 'snapshot', 'restore', file, '--data-dir', `${data}/a/raft`], {
    cwd,
  })

test("the SQL example's state machine keeps members equal, whatever a request contains", async () => {
  assert.match(await succeed([...NODE, join(root, 'tests/process/sqlite/machine-checks.mjs')]), /fail 0/)
})

test('the SQL example refuses every statement that plain SQLite refuses', async () => {
  assert.match(await succeed([...NODE, join(root, 'tests/process/sqlite/plain-sqlite-checks.mjs')]), /fail 0/)
})

test('the SQL example does not start on a database that was copied into its directory', async () => {
  mkdirSync(join(cwd, 'copied/a/sql'), { recursive: true })
  await runSql('copied/a/sql/state.db', 'CREATE TABLE old AS SELECT 7 AS n')
  const ports = await freePorts(6)
  const settings = ['DATA=copied', 'BALSA_INSECURE=true', `HTTP_PORTS=${ports.slice(0, 3)}`, `PEER_PORTS=${ports.slice(3)}`]
  const { code, err } = await execute('env', [...settings, 'node', 'server.mjs', 'a'], { cwd })
  assert.equal(code, 1)
  assert.match(err, /no applied index.*import\.mjs/)
})

test('the SQL example names the Node.js that it needs', async () => {
  const pretend = "data:text/javascript,Object.defineProperty(process.versions,'node',{value:'24.2.0'})"
  const { code, err } = await execute(process.execPath, ['--import', pretend, 'cluster.mjs'], { cwd })
  assert.equal(code, 1)
  assert.match(err, /needs Node.js 24.16 or later/)
})

test("the commands of the SQL example's page work, on an imported database", async (t) => {
  await runSql('app.db', 'PRAGMA page_size = 1024; PRAGMA journal_mode = WAL; CREATE TABLE old AS SELECT 7 AS n')
  await succeed(['node', 'import.mjs', 'app.db', 'app.backup'], { cwd })
  await restore('app.backup', 'imported')
  const service = await serviceIn(t, 'imported')
  service.spawn('sh', '-c', `exec ${codeOf('examples/sqlite/README.md', 'sh', 0)}`)
  await service.healthy()
  const commands = codeOf('examples/sqlite/README.md', 'sh', 1).replace(/:800(\d)/g, (_, number) => `:${service.ports[number - 1]}`)
  const { out } = await execute('sh', ['-ec', commands])
  assert.ok(out.endsWith(commands.split('# ')[1]), out)
  for (const name of NAMES) assert.deepEqual(await service.rows(name, 'SELECT n FROM old'), [{ n: 7 }])
})

test("the groups guide's host finds its group again after a restart", async () => {
  const [port] = await freePorts(1)
  const code = codeOf('docs/groups.md#create-and-use-groups', 'js')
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

/** Adds rows at every member while `fault` runs and the cluster recovers, and sends each request twice. Returns the rows' ids. */
async function writeDuring(service, fault) {
  const ids = []
  const recovered = new AbortController()
  const write = async (name) => {
    while (!recovered.signal.aborted) {
      const id = randomUUID()
      const statements = [{ sql: 'INSERT INTO writes VALUES (?)', params: [id] }]
      assert.deepEqual(await service.execute(statements, [name, ...NAMES], id), await service.execute(statements, NAMES, id))
      ids.push(id)
    }
  }
  const progress = (target = ids.length + 10) => service.until('further writes', () => ids.length >= target)
  const disturb = async () => {
    await fault(progress)
    await service.healthy()
    await progress()
  }
  await Promise.all([
    ...NAMES.map(write),
    progress()
      .then(disturb)
      .finally(() => recovered.abort()),
  ])
  return ids
}

/** Checks that each member has each write once, and that all rows are equal. Returns their hash. */
async function verify(service, acknowledged) {
  const hashes = new Set()
  for (const name of NAMES) {
    const found = (await service.rows(name, 'SELECT id FROM writes')).map(({ id }) => id)
    assert.equal(found.length, acknowledged.length)
    assert.deepEqual(new Set(found), new Set(acknowledged))
    assert.deepEqual(await service.rows(name, 'SELECT sum(octet_length(text)) AS bytes FROM bulk'), [{ bytes: SIZE_MB * MB }])
    hashes.add(await succeed(['node', join(root, 'tests/process/sqlite/digest.mjs'), `data/${name}/sql/state.db`], { cwd }))
  }
  assert.equal(hashes.size, 1, 'the databases differ')
  return [...hashes][0]
}

const FAULTS = {
  async 'kill -9 of the leader'(service, progress) {
    const leader = NAMES[(await service.healthy()).findIndex(({ role }) => role === 'leader')]
    await service.stop('SIGKILL', [service.members[leader]])
    await progress()
    service.start(leader)
  },
  async 'kill -9 of all members'(service) {
    await service.stop('SIGKILL')
    service.start(...NAMES)
  },
  async 'a wiped member, killed again when its snapshot has arrived'(service) {
    await service.stop('SIGKILL', [service.members.b])
    for (const name of readdirSync(join(cwd, 'data/b'))) rmSync(join(cwd, 'data/b', name), { recursive: true })
    service.start('b')
    await service.until('a snapshot', () =>
      readdirSync(join(cwd, 'data/b'), { recursive: true }).some((name) => /\.snap(shot)?$/.test(name)),
    )
    await service.stop('SIGKILL', [service.members.b])
    service.start('b')
  },
  async 'an overlapping restart'(service, progress) {
    const earlier = service.members.c
    const from = service.output.length
    service.start('c')
    await service.until('the successor to wait', () => service.output.includes('waiting for the data directory', from))
    await progress()
    await service.stop('SIGTERM', [earlier])
  },
}

test(`the SQL example keeps ${SIZE_MB} MB through crashes, a wiped member, an overlapping restart and a restore`, async (t) => {
  const service = await serviceIn(t, 'data')
  let limitMb
  const checkMemory = async (step) => {
    const peaks = (await service.healthy()).map(({ peakMemoryBytes }) => Math.round(peakMemoryBytes / MB))
    console.log(`${Math.round(performance.now() / 1000)} s, after ${step}: peak memory ${peaks.join(', ')} MB`)
    limitMb ??= Math.max(...peaks) + MAX_GROWTH_MB
    assert.ok(Math.max(...peaks) <= limitMb, `after ${step}, the members have needed ${peaks.join(', ')} MB`)
  }
  service.start(...NAMES)
  await service.execute([{ sql: 'CREATE TABLE writes (id)' }, { sql: 'CREATE TABLE bulk (text)' }])
  for (let quarter = 1; quarter <= 4; quarter++) {
    for (let bytes = 0; bytes < (SIZE_MB * MB) / 4; bytes += ROW_BYTES)
      await service.execute([{ sql: 'INSERT INTO bulk VALUES (?)', params: [randomBytes(ROW_BYTES / 2).toString('hex')] }])
    await checkMemory(`${(SIZE_MB * quarter) / 4} MB`)
  }
  const acknowledged = []
  for (const [name, fault] of Object.entries(FAULTS)) {
    acknowledged.push(...(await writeDuring(service, (progress) => fault(service, progress))))
    await checkMemory(name)
  }
  const { path } = await service.call(['b'], '/backup', {})
  await checkMemory('a backup')
  const hash = await verify(service, acknowledged)
  await service.stop('SIGTERM')
  renameSync(path, join(cwd, 'saved.backup'))
  rmSync(join(cwd, 'data'), { recursive: true })
  await restore('saved.backup', 'data')
  service.start(...NAMES)
  await checkMemory('a restore')
  assert.equal(await verify(service, acknowledged), hash)
  await service.execute([{ sql: 'DELETE FROM writes' }], ['c'])
  assert.deepEqual(await service.rows('b', 'SELECT * FROM writes'), [])
  console.log(`${acknowledged.length} writes during the faults; the backup has ${statSync(join(cwd, 'saved.backup')).size} bytes`)
})
