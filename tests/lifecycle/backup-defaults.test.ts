/** What backups, restores and damaged directories give without any flag. */
import { existsSync } from 'node:fs'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { openStore, testStore } from 'balsa'
import { freePorts } from 'test-ports'
import { describe, expect, it } from 'vitest'
import { run as balsactl } from '../../packages/cli/src/cli.test-support.js'
import { nodeSite } from './sites.js'

const HOUR_MS = 3_600_000

describe('a restore', () => {
  /** A backup, after which the store has written once more. */
  async function backedUp() {
    const { path } = await nodeSite('openStore')
    await using store = await openStore({ dataDir: path('old') })
    const saved = await store.put('k', 'saved')
    await store.backup(path('backup'))
    const lost = await store.put('k', 'lost')
    const restore = (name: string, ...flags: string[]) =>
      balsactl(['snapshot', 'restore', path('backup'), '--data-dir', path(name), '-o', 'json', ...flags])
    return { path, saved, lost, restore }
  }

  it('uses no revision again, and tells a watch that resumes to list again', async () => {
    const { path, lost, restore } = await backedUp()
    await restore('new')
    await using store = await openStore({ dataDir: path('new') })
    expect((await store.put('k', 'new')).revision).toBeGreaterThan(lost.revision)
    const events = store.watch('k', { fromRevision: lost.revision + 1 })[Symbol.asyncIterator]()
    await expect(events.next()).rejects.toMatchObject({ code: 'COMPACTED' })
  })

  /** Opens the directories as one cluster, and returns the fencing tokens of a lock that each member takes in turn. */
  async function tokensOf(dataDirs: Record<string, string>, members?: Record<string, string>): Promise<number[]> {
    const opening = Object.entries(dataDirs).map(([id, dataDir]) => openStore({ dataDir, ...(members && { id, members }) }))
    await using stack = new AsyncDisposableStack()
    const stores = (await Promise.all(opening)).map((store) => stack.use(store))
    const tokens = []
    for (const store of stores) {
      await using lock = await store.lock('work')
      tokens.push(lock.fencingToken)
      expect((await store.get('k'))?.text()).toBe('saved')
    }
    return tokens
  }

  it('repeats no fencing token if the backup of a restored store is restored again and again, as one member or as three', async () => {
    const { path, lost, restore } = await backedUp()
    await restore('first')
    await using first = await openStore({ dataDir: path('first') })
    await first.backup(path('backup'))
    const tokens = [lost.revision, (await first.put('k', 'lost')).revision]
    for (const [round, names] of [['a'], ['a', 'b', 'c'], ['a', 'b', 'c'], ['a']].entries()) {
      const ports = await freePorts(names.length)
      const members = names.length === 1 ? undefined : Object.fromEntries(names.map((name, at) => [name, `127.0.0.1:${ports[at]}`]))
      const cluster = Object.entries(members ?? {}).map(([name, address]) => `${name}=http://${address}`)
      for (const name of names)
        await restore(`${name}${round}`, ...(members ? [`--name=${name}`, `--initial-cluster=${cluster.join()}`] : []))
      tokens.push(...(await tokensOf(Object.fromEntries(names.map((name) => [name, path(`${name}${round}`)])), members)))
    }
    expect(tokens).toHaveLength(10)
    expect(tokens).toEqual([...new Set(tokens)].toSorted((a, b) => a - b))
  })

  it('gives a sole member another cluster id each time', async () => {
    const { restore } = await backedUp()
    const [first, second] = [JSON.parse((await restore('first')).out), JSON.parse((await restore('second')).out)]
    expect(first.clusterId).toMatch(/^[0-9a-f]+$/)
    expect(second.clusterId).not.toBe(first.clusterId)
  })

  it('repeats no fencing token if an old directory is recovered after it', async () => {
    const { path, restore } = await backedUp()
    await restore('stale', '--bump-revision=0')
    await tokensOf({ a: path('stale') })
    await restore('new')
    const [restored = 0] = await tokensOf({ a: path('new') })
    const recover = (...flags: string[]) => balsactl(['recover', '--data-dir', path('stale'), '--force', '-o', 'json', ...flags])
    expect(await recover('--yes', JSON.parse((await recover()).out).clusterId)).toMatchObject({ code: 0 })
    expect((await tokensOf({ a: path('stale') }))[0]).toBeGreaterThan(restored)
  })

  it('adds exactly what --bump-revision says, and warns that an earlier restore may have used that', async () => {
    const { path, saved } = await backedUp()
    const { out } = await balsactl(['snapshot', 'restore', path('backup'), '--data-dir', path('new'), '--bump-revision=1000'])
    expect(out).toContain('as after an earlier restore, restore again with a larger --bump-revision')
    await using store = await openStore({ dataDir: path('new') })
    expect((await store.put('k', 'new')).revision).toBe(saved.revision + 1001)
  })

  it('keeps the revision and the history with --bump-revision 0', async () => {
    const { path, saved, lost, restore } = await backedUp()
    await restore('new', '--bump-revision', '0')
    await using store = await openStore({ dataDir: path('new') })
    expect(await store.get('k', { revision: saved.revision - 1 })).toBeNull()
    expect((await store.put('k', 'new')).revision).toBe(lost.revision)
  })
})

it('the plan of recover says that the history will be compacted, unless --bump-revision is 0', async () => {
  const { path } = await nodeSite('openStore')
  await (await openStore({ dataDir: path('data') })).close()
  const plan = (...flags: string[]) => balsactl(['recover', '--data-dir', path('data'), '--force', '--dry-run', ...flags])
  expect((await plan()).out).toMatch(/The revision rises to at least \d+, and all older revisions are compacted/)
  expect(await plan('--bump-revision=0')).toMatchObject({ code: 0, out: expect.not.stringContaining('compacted') })
})

it('snapshot save fails without a quorum and keeps the file, unless a stale copy is asked for', async () => {
  const site = await nodeSite('balsad')
  const [m1, ...others] = await Promise.all([site.start('m1'), site.start('m2'), site.start('m3')])
  await m1.add()
  const file = site.path('backup')
  await m1.backup?.(file)
  const good = await readFile(file)
  await m1.add()
  await Promise.all(others.map((node) => node.close()))
  const save = (...flags: string[]) => balsactl(['--endpoints', site.firstEndpoint, 'snapshot', 'save', file, ...flags])
  const refused = await save('--timeout=1s')
  expect(refused.code).not.toBe(0)
  expect(refused.err).toContain('--stale')
  expect((await readFile(file)).equals(good)).toBe(true)
  expect(await save('--timeout=60s', '--stale')).toMatchObject({ code: 0 })
  expect((await readFile(file)).equals(good)).toBe(false)
})

it('snapshot save --stale says how to save a member that has restarted without a quorum', async () => {
  const site = await nodeSite('balsad')
  const nodes = await Promise.all([site.start('m1'), site.start('m2'), site.start('m3')])
  await nodes[0].add()
  await Promise.all(nodes.map((node) => node.close()))
  const restarted = await site.start('m1')
  const refused = await balsactl(['--endpoints', site.firstEndpoint, '--timeout=60s', 'snapshot', 'save', site.path('backup'), '--stale'])
  expect(refused).toMatchObject({ code: 4, err: expect.stringContaining('stop it and run balsactl salvage') })
  await restarted.close()
  const salvaged = await balsactl(['salvage', site.path('backup'), '--data-dir', site.path('m1'), '-o', 'json'])
  expect(JSON.parse(salvaged.out)).toMatchObject({ keys: 1, lostKeys: [] })
})

it('snapshot save --stale says how to save a member that cannot check the password without a quorum', async () => {
  const site = await nodeSite('balsad')
  const [, ...others] = await Promise.all([site.start('m1'), site.start('m2'), site.start('m3')])
  const ctl = (...args: string[]) => balsactl(['--endpoints', site.firstEndpoint, '--timeout=60s', ...args], { stdin: 'example\n' })
  await ctl('user', 'add', 'root')
  await ctl('user', 'grant-role', 'root', 'root')
  expect(await ctl('auth', 'enable')).toMatchObject({ code: 0 })
  await Promise.all(others.map((node) => node.close()))
  const refused = await ctl('--user=root:example', 'snapshot', 'save', site.path('backup'), '--stale')
  expect(refused).toMatchObject({ code: 4, err: expect.stringContaining('stop it and run balsactl salvage') })
})

async function doctor(dataDir: string) {
  const { code, out } = await balsactl(['doctor', '--data-dir', dataDir, '-o', 'json'])
  return { code, finding: (JSON.parse(out) as { findings: unknown[] }).findings[0] }
}

it.each(['openStore', 'replicate'] as const)('a single node of %s refuses an older log until that is accepted', async (entryPoint) => {
  const site = await nodeSite(entryPoint)
  const addOnce = async () => {
    const node = await site.start('m1', { single: true })
    const sum = await node.add()
    await node.close()
    return sum
  }
  await addOnce()
  const rollBack = await site.copy('m1')
  await addOnce()
  const record = await readFile(site.path('m1', 'applied'))
  await rollBack()
  await writeFile(site.path('m1', 'applied'), record)
  const refusal = { code: 'DATA_DIRECTORY', hint: expect.stringContaining('recover --accept-rollback') }
  const finding = {
    level: 'problem',
    text: expect.stringContaining('DATA_DIRECTORY: acknowledged writes are missing'),
    next: refusal.hint,
  }
  expect(await doctor(site.path('m1'))).toMatchObject({ code: 1, finding })
  // A supervisor tries again, and that must not let the node in.
  for (let attempt = 0; attempt < 2; attempt++) await expect(addOnce()).rejects.toMatchObject(refusal)
  expect(await balsactl(['recover', '--accept-rollback', '--data-dir', site.path('m1')])).toMatchObject({ code: 0 })
  expect(await doctor(site.path('m1'))).toMatchObject({ code: 0, finding: { level: 'ok' } })
  expect(await addOnce()).toBe(2)
  expect(await addOnce()).toBe(3)
})

it('a quiet store keeps its history for hours, and after a day its backup lacks deleted and expired values', async () => {
  const { path } = await nodeSite('openStore')
  await using store = await testStore()
  const saved = async () => {
    await store.backup(path('backup'))
    return (await readFile(path('backup'), 'latin1')).match(/<\w+ value>/g)?.sort()
  }
  await store.put('kept', '<kept value>')
  await store.put('expired', '<expired value>', { ttlMs: 1000 })
  const { revision } = await store.put('deleted', '<deleted value>')
  await store.advance(5000)
  await store.delete('deleted')
  await store.advance(12 * HOUR_MS)
  expect((await store.get('deleted', { revision }))?.text()).toBe('<deleted value>')
  await store.advance(14 * HOUR_MS)
  expect(await saved()).toEqual(['<kept value>'])
})

describe('salvage of a directory whose record of users is damaged', () => {
  async function damaged() {
    const site = await nodeSite('balsad')
    // The stop takes a checkpoint that has no users yet.
    const first = await site.start('m1', { alone: true })
    await first.add()
    await first.close()
    const node = await site.start('m1', { alone: true })
    const ctl = (...args: string[]) => balsactl(['--endpoints', site.firstEndpoint, '--timeout=60s', ...args], { stdin: 'example\n' })
    for (const name of ['root', 'annabel']) await ctl('user', 'add', name)
    await ctl('user', 'grant-role', 'root', 'root')
    expect(await ctl('auth', 'enable')).toMatchObject({ code: 0 })
    await node.close()
    for (const name of await readdir(site.path('m1', 'tables'))) {
      const file = site.path('m1', 'tables', name)
      await writeFile(file, (await readFile(file, 'latin1')).replaceAll('annabel', 'ANNABEL'), 'latin1')
    }
    const salvage = (...flags: string[]) => balsactl(['salvage', site.path('saved'), '--data-dir', site.path('m1'), ...flags])
    return { site, salvage }
  }

  it('keeps the users if an earlier checkpoint and the log still have them', async () => {
    const { site, salvage } = await damaged()
    expect(await salvage()).toMatchObject({ code: 0 })
    expect(await readFile(site.path('saved'), 'latin1')).toContain('annabel')
  })

  it('otherwise writes no snapshot, unless one without users is asked for', async () => {
    const { site, salvage } = await damaged()
    await site.loseLog('m1')
    expect(await salvage()).toMatchObject({ code: 1, err: expect.stringContaining('--without-users') })
    expect(existsSync(site.path('saved'))).toBe(false)
    expect(await salvage('--without-users')).toMatchObject({ code: 0, out: expect.stringContaining('authentication is disabled') })
  })
})
