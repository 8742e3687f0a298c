import { copyFileSync, readdirSync, readFileSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { expect, it, onTestFinished, vi } from 'vitest'
import { saveBackup } from '../../../node/src/embedded/save-backup.js'
import { machineBackupHeader } from '../../../node/src/replica/backup-format.js'
import { backupName } from '../hosts/backup-name.js'
import { type Connection, callHost } from '../hosts/host-call.js'
import { HostCluster } from '../hosts/host-cluster.js'
import { HostDialer } from '../hosts/host-dialer.js'
import { localHosts, SECRET } from '../hosts/local-hosts.test-support.js'

const PATIENCE = { timeout: 60_000, interval: 50 }
const MIB = 1024 * 1024
const NAMES = ['acme', 'ACME', '../up', 'con', '-rf', '€'.repeat(256)]

it('gives every group a file name of its own that any file system takes', () => {
  const files = NAMES.map(backupName)
  expect(files[0]).toBe('acme.backup')
  expect(new Set(files).size).toBe(NAMES.length)
  for (const file of files.slice(1)) expect(file).toMatch(/^[a-z0-9][a-z0-9-]{0,47}\+[0-9a-f]{32}\.backup$/)
})

it('saves all groups from their own hosts, and restores one only with consent', async () => {
  const { root, on, count, balsactl, faults } = await localHosts(['a', 'b', 'c'])
  const directory = join(root, 'saved')
  for (const name of NAMES) await on('a').create(name, { hosts: ['b', 'c'] })
  await count('../up')
  faults.padding = async function* () {
    yield Buffer.alloc(2 * MIB)
  }
  expect(await balsactl('group', 'backup', directory)).toMatchObject({ code: 0, err: expect.stringContaining('[6/6]') })
  expect(new Set(readdirSync(directory))).toEqual(new Set(NAMES.map(backupName)))
  await count('../up')

  const restore = (...args: string[]) => balsactl('group', 'restore', ...args)
  expect(await restore('../up', directory)).toMatchObject({ code: 1, err: expect.stringContaining('--replace') })
  const acme = join(directory, 'acme.backup')
  expect(await restore('../up', acme, '--replace')).toMatchObject({ code: 2, err: expect.stringContaining('--from') })
  truncateSync(acme, MIB)
  expect(await restore('acme', acme, '--replace')).toMatchObject({ code: 2, err: expect.stringContaining('not a complete snapshot') })
  expect(await restore('copy', directory, '--from', '../up', '--hosts', 'a,a')).toMatchObject({
    code: 1,
    err: expect.stringContaining('each once'),
  })
  expect(await count('../up')).toBe(3)

  const restored: number[] = []
  faults.onRestore = (bytes) => restored.push(bytes)
  expect(await restore('../up', directory, '--replace')).toMatchObject({ code: 0 })
  expect(restored[0]).toBe('1 '.length + 2 * MIB)
  expect(await count('../up')).toBe(2)
  expect(await restore('copy', directory, '--from', '../up', '--hosts', 'c')).toMatchObject({ code: 0 })
  expect(await count('copy')).toBe(2)
})

it('waits for a group whose members are all opening, unless it may be stale', async () => {
  const { root, on, balsactl, faults } = await localHosts(['a', 'b', 'c'])
  const opening = Promise.withResolvers<void>()
  onTestFinished(() => opening.resolve())
  faults.beforeOpen = () => opening.promise
  await on('a').create('acme', { hosts: ['b', 'c'] })
  const backup = (...args: string[]) => balsactl('group', 'backup', join(root, 'saved'), ...args)
  expect(await backup('--stale')).toMatchObject({ code: 1, err: expect.stringContaining('no member can send it') })
  const late = await backup('--timeout', '3s')
  expect(late).toMatchObject({ code: 1, err: expect.stringContaining('has not opened on this host yet') })
  expect(late.err).not.toContain('--stale')

  // The members open only after the command has got their states.
  const spy = vi.spyOn(HostCluster.prototype, 'connectTo').mockImplementation(function (this: HostCluster, host) {
    spy.mockRestore()
    opening.resolve()
    return this.connectTo(host)
  })
  onTestFinished(() => spy.mockRestore())
  expect(await backup('--timeout', '60s')).toMatchObject({ code: 0, err: expect.stringContaining('"acme": saved') })
})

it('asks a member that runs before one that is opening', async () => {
  const { root, on, count, balsactl, faults } = await localHosts(['a', 'b', 'c'])
  const opening = Promise.withResolvers<void>()
  onTestFinished(() => opening.resolve())
  faults.beforeOpen = (host) => host === 'b' && opening.promise
  await on('a').create('acme', { hosts: ['b', 'c', 'a'] })
  await count('acme')
  const connectTo = vi.spyOn(HostCluster.prototype, 'connectTo')
  onTestFinished(() => connectTo.mockRestore())
  expect(await balsactl('group', 'backup', join(root, 'saved'))).toMatchObject({ code: 0 })
  expect(connectTo.mock.calls.map(([{ name }]) => name)).toEqual([expect.stringMatching(/^[ac]$/)])
})

it('keeps the earlier file, and leaves no other, if a snapshot fails or its host stops midway', async () => {
  const { root, on, balsactl, faults } = await localHosts(['a'])
  const directory = join(root, 'saved')
  const files = () => Object.fromEntries(readdirSync(directory).map((name) => [name, readFileSync(join(directory, name))]))
  await on('a').create('acme')
  await balsactl('group', 'backup', directory)
  const before = files()
  expect(Object.keys(before)).toEqual(['acme.backup'])
  faults.padding = async function* () {
    yield Buffer.alloc(MIB)
    throw new Error('no more pages')
  }
  expect(await balsactl('group', 'backup', directory)).toMatchObject({ code: 1, err: expect.stringContaining('no more pages') })
  expect(files()).toEqual(before)

  // This snapshot has no end, so the host can only be streaming it.
  faults.padding = async function* () {
    for (let chunks = 0; ; chunks++) {
      if (chunks === 16) void on('a').close()
      yield Buffer.alloc(MIB)
    }
  }
  expect(await balsactl('group', 'backup', directory)).toMatchObject({ code: 1, err: expect.stringContaining('was lost') })
  expect(files()).toEqual(before)
  expect(await on('a').closed).toBeNull()
})

const REPLACE_ACME = { type: 'restore', name: 'acme', replace: true, index: 1, timeMs: 0, timeoutMs: 30_000 } as const

/** Connects to an insecure host as its operator. */
async function connect(address = ''): Promise<Connection> {
  const dialer = new HostDialer({
    endpoints: [],
    secure: false,
    tls: {},
    timeoutMs: 30_000,
    login: null,
    output: 'plain',
    protocol: 'balsa',
  })
  return { ...(await dialer.dial(address)), silenceMs: 30_000 }
}

it('keeps the group, and no staged files, if an upload ends early', async () => {
  const { root, addresses, on, count } = await localHosts(['a'], { insecure: true })
  await on('a').create('acme')
  await count('acme')
  const folders = () => readdirSync(join(root, 'a', 'groups'))
  const before = folders()
  async function* partial(): AsyncGenerator<Uint8Array> {
    yield Buffer.from('7 ')
    await vi.waitFor(() => expect(folders()).toHaveLength(2), PATIENCE)
    throw new Error('the file cannot be read')
  }
  await expect(callHost(await connect(addresses['a']), REPLACE_ACME, partial())).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  await vi.waitFor(() => expect(folders()).toEqual(before), PATIENCE)
  expect(await count('acme')).toBe(2)
})

it('keeps the group if the operator leaves while the state machine reads the backup', async () => {
  const { root, addresses, faults, on, count } = await localHosts(['a'], { insecure: true })
  await on('a').create('acme')
  await count('acme')
  const connection = await connect(addresses['a'])
  faults.onRestore = () => new Promise((resolve) => connection.socket.once('close', resolve).end())
  await expect(callHost(connection, REPLACE_ACME, Readable.from([Buffer.from('7 ')]))).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  await vi.waitFor(() => expect(readdirSync(join(root, 'a', 'groups'))).toHaveLength(1), PATIENCE)
  expect(await count('acme')).toBe(2)
})

/** Runs `work` once, after a restore has made its own checks, and before it calls a host. */
function beforeRestoreCall(work: () => unknown): void {
  const spy = vi.spyOn(HostCluster.prototype, 'connectToOneOf').mockImplementation(async function (this: HostCluster, ...args) {
    spy.mockRestore()
    await work()
    return this.connectToOneOf(...args)
  })
  onTestFinished(() => spy.mockRestore())
}

it('keeps the group if the file is replaced during a restore', async () => {
  const { root, on, count, balsactl } = await localHosts(['a'])
  await Promise.all([on('a').create('acme'), on('a').create('other')])
  await balsactl('group', 'backup', root)
  await count('acme')
  beforeRestoreCall(() => copyFileSync(join(root, 'other.backup'), join(root, 'acme.backup')))
  expect(await balsactl('group', 'restore', 'acme', root, '--replace')).toMatchObject({
    code: 1,
    err: expect.stringContaining('has changed since it was verified'),
  })
  expect(await count('acme')).toBe(2)
})

it('keeps a group that is created during a restore without --replace', async () => {
  const { root, on, count, balsactl } = await localHosts(['a'])
  await on('a').create('acme')
  await balsactl('group', 'backup', root)
  await on('a').delete('acme')
  beforeRestoreCall(() =>
    on('a')
      .create('acme')
      .then(() => count('acme')),
  )
  expect(await balsactl('group', 'restore', 'acme', root)).toMatchObject({ code: 1, err: expect.stringContaining('GROUP_EXISTS') })
  expect(await count('acme')).toBe(2)
})

it('gives up on a snapshot that never yields, in the backup and in close', async () => {
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() }
  const { root, on, balsactl, faults } = await localHosts(['a'], { secret: SECRET, logger })
  await on('a').create('acme')
  const hang = Promise.withResolvers<void>()
  onTestFinished(() => hang.resolve())
  faults.beforeSnapshot = () => hang.promise
  // Shorten the host's limit of one minute.
  const { setTimeout: setRealTimeout } = globalThis
  const timers = vi
    .spyOn(globalThis, 'setTimeout')
    .mockImplementation((callback, ms, ...args) => setRealTimeout(callback, ms === 60_000 ? 1500 : ms, ...args))
  onTestFinished(() => timers.mockRestore())
  expect(await balsactl('group', 'backup', root)).toMatchObject({ code: 1, err: expect.stringContaining('has yielded nothing') })
  timers.mockRestore()
  delete faults.beforeSnapshot
  await on('a').close()
  expect(logger.warn).toHaveBeenCalledWith({ group: 'acme' }, expect.stringContaining('closing without it'))
}, 40_000)

it('lets a stale backup replace an older or damaged file, but not a newer one', async () => {
  const { root, on, count, balsactl } = await localHosts(['a'])
  const directory = join(root, 'saved')
  const file = join(directory, 'acme.backup')
  const backup = (...args: string[]) => balsactl('group', 'backup', directory, ...args)
  const saveNewer = () =>
    saveBackup(file, async function* () {
      yield machineBackupHeader({ index: 1000, timeMs: 0, group: 'acme' })
    })
  await on('a').create('acme')
  expect(await backup('--stale')).toMatchObject({ code: 0 })
  await count('acme')
  expect(await backup('--stale')).toMatchObject({ code: 0 })

  await saveNewer()
  const newer = readFileSync(file)
  expect(await backup('--stale')).toMatchObject({ code: 1, err: expect.stringContaining('does not replace a newer one') })
  expect({ names: readdirSync(directory), bytes: readFileSync(file) }).toEqual({ names: ['acme.backup'], bytes: newer })
  truncateSync(file, 100)
  expect(await backup('--stale')).toMatchObject({ code: 0 })
  await saveNewer()
  expect(await backup()).toMatchObject({ code: 0 })
})
