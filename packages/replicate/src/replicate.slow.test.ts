import { existsSync } from 'node:fs'
import { cp, readdir, rm, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import { freePorts } from 'test-ports'
import { describe, expect, expectTypeOf, it, onTestFinished, vi } from 'vitest'
import { run } from '../../cli/src/cli.test-support.js'
import { temporaryDirectory } from '../../node/src/local-cluster.test-support.js'
import type { Commands } from './program.js'
import { replicate } from './replicate.js'

async function placesFor(...ids: string[]) {
  const directory = await temporaryDirectory()
  onTestFinished(() => rm(directory, { recursive: true, force: true }))
  const ports = await freePorts(ids.length)
  const members = Object.fromEntries(ids.map((id, at) => [id, `127.0.0.1:${ports[at]}`]))
  return (id: string) => ({ id, members, dataDir: join(directory, id) })
}
type Place = ReturnType<Awaited<ReturnType<typeof placesFor>>>

async function example({ dataDir, id, members }: Place) {
  const counter = await replicate({
    dataDir,
    id,
    members,
    version: 1,
    initial: { n: 0 },
    commands: { add: (state, by: number) => (state.n += by) },
  })
  await counter.commands.add(2) // typed; on any member; exactly once across retries and leader changes
  await counter.read((state) => state.n) // linearizable
  onTestFinished(() => counter.close())
  expectTypeOf(counter.commands.add).toEqualTypeOf<(by: number) => Promise<number>>()
  return counter
}

type State = { n: number }
const add = (state: State, by: number) => (state.n += by)
const double = (state: State) => (state.n *= 2)

async function open<Defined extends Commands<State>>(
  place: Place,
  commands: Defined,
  migrations: Record<string, (state: State) => unknown> = {},
) {
  const version = [...Object.keys(commands), ...Object.keys(migrations)].join()
  const counter = await replicate({ ...place, secret: 's'.repeat(32), version, initial: { n: 0 }, commands, migrations })
  onTestFinished(() => counter.close())
  return counter
}

describe('replicate', { timeout: 60_000 }, () => {
  it('refuses a cluster without a version, and says what to pass', async () => {
    const place = (await placesFor('a', 'b', 'c'))('a')
    await expect(replicate({ ...place, secret: 's'.repeat(32), initial: { n: 0 }, commands: { add } })).rejects.toMatchObject({
      code: 'CONFIG',
      message: expect.stringContaining('needs the option version'),
      hint: expect.stringContaining('changes with every release'),
    })
    expect(existsSync(place.dataDir)).toBe(false)
  })

  it('runs a counter on three members, and again after a restart', async () => {
    const place = await placesFor('a', 'b', 'c')
    for (const total of [6, 12]) {
      const counters = await Promise.all(['a', 'b', 'c'].map((id) => example(place(id))))
      expect(await Promise.all(counters.map((counter) => counter.read(({ n }) => n)))).toEqual([total, total, total])
      await Promise.all(counters.map((counter) => counter.close()))
    }
  })

  it('refuses a new command until every member has it', async () => {
    const place = await placesFor('a', 'b')
    const [a, b] = [await open(place('a'), { add, double }), await open(place('b'), { add })]
    await b.commands.add(3)
    await expect(a.commands.double()).rejects.toMatchObject({ code: 'FEATURE_UNAVAILABLE', message: expect.stringContaining('member b') })
    await b.close()
    const upgraded = await open(place('b'), { add, double })
    expect([await upgraded.commands.double(), await a.commands.double()]).toEqual([6, 12])
  })

  it('stops an instance whose migration throws, and runs the corrected migration on the unchanged state', async () => {
    const place = (await placesFor('a'))('a')
    const first = await open(place, { add })
    await first.commands.add(3)
    await first.close()
    const broken = await open(place, { add }, { scale: (state) => [double(state), JSON.parse('!')] })
    await expect(broken.commands.add(1)).rejects.toMatchObject({ code: 'STOPPED' })
    expect(await broken.closed).toMatchObject({ code: 'STATE_MACHINE_FAILED', message: expect.stringContaining('migration "scale"') })
    expect(await (await open(place, { add }, { scale: double })).read(({ n }) => n)).toBe(6)
  })

  it('on() refuses an unknown event, and the version in the status is accepted as maxClusterVersion', async () => {
    const place = (await placesFor('a'))('a')
    const counter = await open(place, { add })
    expect(() => counter.on('change' as never, () => undefined)).toThrow(/unknown event "change"/)
    await counter.commands.add(1)
    expect(counter.status().clusterVersion).toBe(6)
    await counter.close()
    const pinned = { ...place, maxClusterVersion: 6 }
    const held = await open(pinned, { add })
    expect(await held.commands.add(1)).toBe(2)
  })

  it('accepts an argument on a follower that is too large for a peer call', async () => {
    const place = await placesFor('a', 'b')
    const commands = { count: (state: State, bytes: Uint8Array) => (state.n += bytes.length) }
    const large = (id: string) => ({ ...place(id), limits: { maxCommandBytes: 10_000_000 } })
    for (const member of await Promise.all([open(large('a'), commands), open(large('b'), commands)])) {
      const before = await member.read(({ n }) => n)
      expect(await member.commands.count(new Uint8Array(9_000_000))).toBe(before + 9_000_000)
      await expect(member.commands.count(new Uint8Array(10_000_000))).rejects.toMatchObject({ code: 'TOO_LARGE' })
    }
  })

  it('calls time out or abort without a majority, and the error names the missing members', async () => {
    const counter = await open((await placesFor('a', 'b'))('a'), { add })
    await expect(counter.commandsWith({ timeoutMs: 20 }).add(1)).rejects.toThrow(/not connected: b \(127/)
    await expect(counter.read(({ n }) => n, { signal: AbortSignal.timeout(5) })).rejects.toMatchObject({ code: 'ABORTED' })
    expect(await counter.read(({ n }) => n, { consistency: 'stale' })).toBe(0)
    await Promise.all([expect(counter.commands.add(1)).rejects.toMatchObject({ code: 'STOPPED' }), counter.close()])
  })
})

describe('operations', { timeout: 60_000 }, () => {
  it('adds, promotes and removes members through a follower, and lets a removed name rejoin', async () => {
    const place = await placesFor('a', 'b', 'c')
    const { c: address = '', ...members } = place('c').members
    const [a, b] = await Promise.all([open({ ...place('a'), members }, { add }), open({ ...place('b'), members }, { add })])
    const roles = async () => (await b.members()).map(({ name, role }) => `${name} ${role}`).join()
    await b.transferLeadership('a')
    for (const total of [1, 2]) {
      await b.addMember('c', address, { learner: true })
      expect(await roles()).toBe('a voter,b voter,c learner')
      const c = await open({ ...place('c'), dataDir: place(`c${total}`).dataDir }, { add })
      expect(await c.commands.add(1)).toBe(total)
      await expect.poll(() => b.promoteMember('c'), { timeout: 30_000 }).toBeUndefined()
      await expect(b.addMember('c', '127.0.0.1:1')).rejects.toMatchObject({ code: 'MEMBER_EXISTS' })
      await c.removeMember('c')
      expect(await c.closed).toMatchObject({ code: 'REMOVED' })
      await expect(c.commands.add(1)).rejects.toMatchObject({ code: 'STOPPED', hint: expect.stringContaining('addMember') })
    }
    await expect(a.removeMember('c')).rejects.toMatchObject({ code: 'MEMBER_UNKNOWN' })
  })

  it('opens a member with joinAs without a wait or a warning before it is added', async () => {
    const place = await placesFor('a', 'b')
    const { b: joinAs = '', ...members } = place('b').members
    const a = await open({ ...place('a'), members }, { add })
    const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() }
    const b = await open({ ...place('b'), members, ...{ joinAs, logger } }, { add })
    expect(logger.warn).not.toHaveBeenCalledWith(expect.anything(), expect.stringContaining('joining'))
    await a.addMember('b', joinAs)
    expect(await b.commands.add(1)).toBe(1)
  })

  it('writes a backup that restores into a new cluster with different commands', async () => {
    const place = await placesFor('a', 'b')
    await using single = await replicate({ dataDir: place('old').dataDir, initial: { n: 0 }, commands: { add } })
    await single.commands.add(3)
    await expect(single.addMember('b', '127.0.0.1:1')).rejects.toMatchObject({ code: 'INVALID' })
    const { path, revision } = await single.backup(place('backup').dataDir)
    expect(revision).toBe(single.status().appliedIndex)
    const restore = ['snapshot', 'restore', path, '--data-dir', place('a').dataDir]
    expect(await run([...restore, '--bump-revision', '5', '--mark-compacted'])).toMatchObject({
      err: expect.stringContaining('no revisions'),
    })
    expect(await run(restore)).toMatchObject({ code: 0, out: expect.stringContaining('replicate()') })
    await open(place('a'), { double })
    expect(await (await open(place('b'), { double })).commands.double()).toBe(6)
  })
})

describe('self-repair', { timeout: 60_000 }, () => {
  const cutShort = async ({ dataDir }: Place, ending: string) => {
    for (const name of await readdir(dataDir)) if (name.endsWith(ending)) await truncate(join(dataDir, name), 20)
  }
  const warnings = () => {
    const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined)
    onTestFinished(() => spy.mockRestore())
    return () => spy.mock.calls.map(([warning]) => String(warning)).join()
  }

  it('rebuilds a damaged snapshot from the log, and refuses a damaged log without peers', async () => {
    const warned = warnings()
    const place = (await placesFor('a'))('a')
    for (const total of [1, 2]) {
      const counter = await open(place, { add })
      expect(await counter.commands.add(1)).toBe(total)
      await counter.close()
      await cutShort(place, '.snapshot')
    }
    expect(warned()).toMatch(/storage is corrupt.*repaired by a rebuild/)
    await cutShort(place, '.wal')
    // Try twice, to check that the failed open has unlocked the directory.
    for (let attempt = 0; attempt < 2; attempt++) await expect(open(place, { add })).rejects.toThrow('there is no other member')
  })

  it('repairs a rolled-back directory while calls wait, and a corrupt log on startup', async () => {
    const warned = warnings()
    const place = await placesFor('a', 'b', 'c')
    const start = (id: string) => open(place(id), { add })
    const { dataDir } = place('c')
    await (await start('c')).close()
    await cp(dataDir, `${dataDir}.copy`, { recursive: true })
    const [a, b, c] = await Promise.all([start('a'), start('b'), start('c')])
    // Stop b, so that the next write needs c's acknowledgement. Member a is then sure to have recorded how long c's log is.
    await b.close()
    await c.commands.add(1)
    await c.close()
    await rm(dataDir, { recursive: true })
    await cp(`${dataDir}.copy`, dataDir, { recursive: true })

    const older = await start('c')
    const added = older.commands.add(1)
    await expect.poll(warned, { timeout: 30_000 }).toContain('older copy')
    const onPeer = vi.fn<() => void>()
    older.on('peer', onPeer)
    const stale = { consistency: 'stale', timeoutMs: 20 } as const
    await expect(older.read(({ n }) => n, stale)).rejects.toMatchObject({ code: 'DEADLINE', message: expect.stringContaining('repairing') })
    await start('b')
    expect(await added).toBe(2)
    expect(onPeer).toHaveBeenCalled()
    await older.close()
    expect(await older.closed).toBeNull()

    await cutShort(place('c'), '.wal')
    expect(await (await start('c')).commands.add(1)).toBe(3)
    expect(await a.read(({ n }) => n)).toBe(3)
    expect(warned().match(/repaired by a reset/g)).toHaveLength(2)
  })

  it('resolves with join once the member has the data and votes, even if the transfer outlasts openTimeoutMs', async () => {
    const place = await placesFor('a', 'b', 'c')
    const settings = {
      version: 1,
      initial: { text: '' },
      commands: { set: (state: { text: string }, text: string) => void (state.text = text) },
      snapshots: { maxLogBytes: 1000, trailingEntries: 0 },
    }
    await (await replicate({ ...settings, dataDir: place('a').dataDir })).close()
    const slow = { core: { snapshotChunkBytes: 10_000, absenceMs: 0 }, limits: { snapshotBytesPerSecond: 200_000 }, openTimeoutMs: 3000 }
    const start = async (id: string) => {
      const member = await replicate({ ...settings, ...slow, ...place(id), secret: 's'.repeat(32), join: id !== 'a' })
      onTestFinished(() => member.close())
      return member
    }
    const founder = await start('a')
    await founder.commands.set('x'.repeat(500_000))
    await vi.waitUntil(() => founder.status().firstIndex > 1, 30_000)
    const [b] = await Promise.all([start('b'), start('c')])
    await founder.close()
    expect(await b.read(({ text }) => text.length)).toBe(500_000)
    await b.commands.set('written without the founder')
  })

  it('a stale read on a joining member waits for a leader until its deadline', async () => {
    const place = await placesFor('a', 'b', 'c')
    const { c: address = '', ...members } = place('c').members
    const start = (id: string) => open({ ...place(id), members }, { add })
    const [a, b] = await Promise.all([start('a'), start('b')])
    await a.commands.add(1)
    await a.addMember('c', address)
    await Promise.all([a.close(), b.close()])
    await start('a')
    const joining = { ...place('c'), join: true }
    const c = await open(joining, { add })
    const read = (timeoutMs: number) => c.read(({ n }) => n, { consistency: 'stale', timeoutMs })
    await expect(read(3000)).rejects.toMatchObject({ code: 'DEADLINE' })
    await start('b')
    expect(await read(30_000)).toBe(1)
  })
})
