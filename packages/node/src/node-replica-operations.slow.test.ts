/** Tests `Replica.open` with state on disk, its backups, and the calls that operate it. */
import { randomUUID } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { freePorts } from 'test-ports'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { BalsaError } from '@balsa/raft'
import { FAIL, SILENT_LOGGER } from '@balsa/raft/internal'
import { run } from '../../cli/src/cli.test-support.js'
import type {
  AppliedCommand,
  DiskState,
  DiskStateMachine,
  DurableState,
  LogIndex,
  NodeReplica,
  NodeReplicaOptions,
  ProposeOptions,
} from '../../balsa/src/index.js'
import { temporaryDirectory } from './local-cluster.test-support.js'
import { Replica } from './node-replica.js'

/** Counts commands in memory. Each result is the command's cluster time. */
class Counter {
  count = 0

  apply(batch: readonly AppliedCommand[]): number[] {
    this.count += batch.length
    return batch.map(({ timeMs }) => timeMs)
  }

  query(): number {
    return this.count
  }

  async *snapshot(): AsyncGenerator<Uint8Array> {
    if (this.count > 0) yield Buffer.from(String(this.count))
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.count = Number(await text(chunks))
  }
}

/** Keeps the count only in its file, like a database. */
class FileCounter implements DiskStateMachine<number, null, number> {
  readonly durable: DiskState
  readonly #file: string

  constructor(file: string) {
    this.#file = file
    this.durable = { appliedIndex: this.#read().index, flush: () => undefined }
  }

  #read(): { count: number; index: number } {
    return existsSync(this.#file) ? JSON.parse(readFileSync(this.#file, 'utf8')) : { count: 0, index: 0 }
  }

  apply(batch: readonly AppliedCommand[]): number[] {
    writeFileSync(this.#file, JSON.stringify({ count: this.query() + batch.length, index: batch.at(-1)?.index }))
    return batch.map(({ timeMs }) => timeMs)
  }

  query(): number {
    return this.#read().count
  }

  async *snapshot(): AsyncGenerator<Uint8Array> {
    yield Buffer.from(String(this.query()))
  }

  async restore(chunks: AsyncIterable<Uint8Array>, index: LogIndex): Promise<void> {
    writeFileSync(this.#file, JSON.stringify({ count: Number(await text(chunks)), index }))
  }
}

type Counting = NodeReplica<number, null, number>
type Options = Partial<NodeReplicaOptions<number, null, number>>

const COMMAND = Uint8Array.of(1)
let directory: string
let members: Record<string, string>
let warnings: string[]
const opened: Counting[] = []
const pathOf = (name: string): string => join(directory, name)

async function listMembers(...names: string[]): Promise<void> {
  const ports = await freePorts(names.length)
  members = Object.fromEntries(names.map((name, at) => [name, `127.0.0.1:${ports[at]}`]))
}

beforeEach(async () => {
  directory = await temporaryDirectory()
  warnings = []
  await listMembers('a')
})
afterEach(async () => {
  await Promise.all(opened.splice(0).map((replica) => replica.close()))
  await rm(directory, { recursive: true, force: true })
})

async function open(id: string, options: Options = {}): Promise<Counting> {
  const logger = { ...SILENT_LOGGER, warn: (_fields: object, message: string) => void warnings.push(message) }
  const stateMachine = () => new FileCounter(pathOf(`${id}.json`))
  const snapshots = { maxLogBytes: 200, trailingEntries: 0 }
  const replica = await Replica.open({ id, members, dataDir: pathOf(id), stateMachine, forwarding: true, snapshots, logger, ...options })
  opened.push(replica)
  await replica.waitFor('caught-up')
  return replica
}

async function openThree(options: Options = {}) {
  await listMembers('a', 'b', 'c')
  return Promise.all([open('a', options), open('b', options), open('c', options)])
}

async function add(replica: Counting, count: number, options?: ProposeOptions): Promise<void> {
  for (let done = 0; done < count; done++) await replica.propose(COMMAND, options)
}

describe('state on disk', () => {
  it('applies no write twice in an overlapping restart', async () => {
    const first = await open('a', { snapshots: {} })
    const successor = open('a', { waitForDataDirMs: Infinity })
    await add(first, 20)
    await first.close()
    expect(await (await successor).read(null)).toBe(20)
  })

  it.each(['a stop', 'a failed start'])('is closed after %s, while the directory is still locked', async (end) => {
    const machine = new FileCounter(pathOf('a.json'))
    const refusals: unknown[] = []
    machine.durable.close = () => open('a').catch((error: unknown) => refusals.push(error))
    const closed = open('a', { stateMachine: async () => machine, divergenceCheckMs: end === 'a stop' ? 1000 : -1 }).then((replica) =>
      replica.close(),
    )
    expect(await closed.catch(({ code }: { code: string }) => code)).toBe(end === 'a stop' ? undefined : 'CONFIG')
    expect(refusals).toMatchObject([{ code: 'LOCKED' }])
  })

  it.each([
    [Object.assign(new Counter(), { durable: { appliedIndex: 0, flush: () => undefined } }), /must be a function/],
    [() => Object.assign(new Counter(), { durable: { appliedIndex: 0 } }), /has no flush/],
    [() => Object.assign(new Counter(), { durable: { appliedIndex: '7' } }), /not 7 of type string/],
  ])('is refused if it is incomplete or opened too early: %#', async (stateMachine, message) => {
    await expect(open('a', { stateMachine } as object)).rejects.toMatchObject({ code: 'CONFIG', message: expect.stringMatching(message) })
  })

  it('refuses an instance with a DurableState, which has read its files before the directory is locked', async () => {
    const reference = () => new Counter().snapshot()
    const durable: DurableState = { appliedIndex: 0, sizeBytes: 0, logDurable: () => undefined, flush: async () => undefined, reference }
    const create = () => Object.assign(new Counter(), { durable })
    await expect(open('a', { stateMachine: create() })).rejects.toMatchObject({ code: 'CONFIG', hint: expect.stringContaining('() =>') })
    expect((await open('a', { stateMachine: create })).status().state).toBe('running')
  })

  it.each(['c.json', 'c'])('gives advice that works after %s is lost', { timeout: 60_000 }, async (lost) => {
    const [, , c] = await openThree()
    await add(c, 20)
    await c.close({ transferLeadership: true })
    await rm(pathOf(lost), { recursive: true })
    const hint = expect.stringMatching(/Move .* and any files of the state machine away.*replaceLostDisk/)
    await expect(open('c', { replaceLostDisk: true })).rejects.toMatchObject({ code: 'CORRUPT', hint })
    for (const name of ['c', 'c.json']) await rm(pathOf(name), { recursive: true, force: true })
    expect(await (await open('c', { replaceLostDisk: true })).read(null)).toBe(20)
  })
})

it('keeps a cluster running when a snapshot fails on every member, and warns, counts and retries', async () => {
  const stateMachine = (): Counter => {
    const machine = new Counter()
    vi.spyOn(machine, 'snapshot').mockImplementationOnce(() => {
      throw new Error('database is locked')
    })
    return machine
  }
  const replicas = await openThree({ stateMachine, exactlyOnce: true })
  await add(replicas[0], 20)
  for (const replica of replicas) {
    await expect.poll(() => replica.status().snapshotIndex, { timeout: 20_000 }).toBeGreaterThan(0)
    expect(replica.metrics()).toContain('balsa_snapshots_failed_total 1\n')
    expect(await replica.read(null)).toBe(20)
  }
  expect(warnings.filter((warning) => warning.includes('snapshot failed'))).toHaveLength(3)
})

describe('backups', () => {
  const restore = async (): Promise<void> => {
    for (const name of ['a', 'a.json']) await rm(pathOf(name), { recursive: true, force: true })
    expect(await run(['snapshot', 'restore', pathOf('backup'), '--data-dir', pathOf('a')])).toMatchObject({ code: 0 })
  }

  it.each([
    ['on disk', {}],
    ['on disk with exactlyOnce', { exactlyOnce: true }],
    ['in memory', { stateMachine: () => new Counter(), exactlyOnce: true }],
  ])('start a new cluster with the state %s, and continue the cluster time', async (_where, options) => {
    const first = await open('a', options)
    await add(first, 19)
    const last = await first.propose(COMMAND)
    expect(await first.backup(pathOf('backup'))).toMatchObject({ revision: last.index })
    await add(first, 1)
    await first.close()
    await restore()
    const restored = await open('a', options)
    expect((await restored.propose(COMMAND)).result).toBeGreaterThanOrEqual(last.result)
    expect(await restored.read(null)).toBe(21)
  })

  it.each([
    [[Buffer.from('4'), Buffer.from('2')], 42],
    [[], 0],
  ])('start three members from existing data: %#', async (chunks, count) => {
    await Replica.createBackup(pathOf('backup'), chunks)
    await restore()
    for (const replica of await openThree()) expect(await replica.read(null)).toBe(count)
  })

  it('need a program with the machineVersion of their state', async () => {
    const options = { stateMachine: () => Object.assign(new Counter(), { machineVersion: 2 }), exactlyOnce: true }
    const first = await open('a', options)
    await add(first, 3)
    await first.backup(pathOf('backup'))
    await first.close()
    await restore()
    await expect(open('a')).rejects.toMatchObject({ code: 'NEWER_VERSION' })
    expect(await (await open('a', options)).read(null)).toBe(3)
  })

  it('need a majority unless they are stale', async () => {
    const [a, b, c] = await openThree()
    const { index } = await a.propose(COMMAND)
    await Promise.all([b.close(), c.close()])
    await expect(a.backup(pathOf('backup'), { timeoutMs: 100 })).rejects.toMatchObject({ code: 'DEADLINE' })
    expect(await a.backup(pathOf('backup'), { stale: true })).toMatchObject({ revision: index })
  })

  it('leave no file and no stopped member behind if they fail', async () => {
    const stateMachine = new Counter()
    stateMachine.snapshot = async function* () {
      yield COMMAND
      throw new Error('database is locked')
    }
    const replica = await open('a', { stateMachine })
    await add(replica, 1)
    await expect(replica.backup(pathOf('backup'))).rejects.toThrow('database is locked')
    await expect(Replica.createBackup(pathOf('backup'), 'app.db' as never)).rejects.toMatchObject({ code: 'INVALID' })
    await expect(replica.takeSnapshot()).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    expect(await readdir(directory)).toEqual(['a'])
    expect(await readdir(pathOf('a'))).not.toContain('snapshot-local.tmp')
    expect(await replica.read(null)).toBe(1)
  })

  it('remove the partial file that a killed backup to the same path has left, and no other', async () => {
    const others = ['backup.part', 'backup.notes.part', `backup2.${randomUUID()}.part`, `backup.old.${randomUUID()}.part`]
    for (const name of [...others, `backup.${randomUUID()}.part`]) writeFileSync(pathOf(name), 'half')
    await Replica.createBackup(pathOf('backup'), [COMMAND])
    expect((await readdir(directory)).sort()).toEqual(['backup', ...others].sort())
  })

  it('both succeed if two to the same path overlap', async () => {
    async function* overtaken(): AsyncGenerator<Uint8Array> {
      yield Buffer.from('4')
      await Replica.createBackup(pathOf('backup'), [Buffer.from('7')])
      yield Buffer.from('2')
    }
    await Replica.createBackup(pathOf('backup'), overtaken())
    expect(await readdir(directory)).toEqual(['backup'])
    await restore()
    expect(await (await open('a')).read(null)).toBe(42)
  })

  it('end their snapshot before close closes the state machine', async () => {
    const calls: string[] = []
    const machine = new FileCounter(pathOf('a.json'))
    machine.durable.close = () => void calls.push('close')
    machine.snapshot = async function* () {
      calls.push('begin')
      try {
        while (!calls.includes('close')) yield COMMAND
      } finally {
        calls.push('end')
      }
    }
    const replica = await open('a', { stateMachine: () => machine })
    const backup = replica.backup(pathOf('backup')).catch((error: unknown) => error)
    await expect.poll(() => calls, { timeout: 20_000 }).toContain('begin')
    await replica.close()
    expect(await backup).toMatchObject({ code: 'STOPPED' })
    expect(calls).toEqual(['begin', 'end', 'close'])
    expect((await readdir(directory)).filter((name) => name.startsWith('backup'))).toEqual([])
  })
})

describe('a leader that stops', () => {
  const fail = (): never => {
    throw new Error('the disk is broken')
  }
  const ways: Record<string, (replica: Counting, machine: FileCounter) => Promise<unknown>> = {
    close: (replica) => replica.close(),
    'a throw in apply': (replica, machine) => {
      machine.apply = fail
      return replica.propose(COMMAND)
    },
    'a throw in flush': (replica, machine) => {
      machine.durable.flush = fail
      return add(replica, 100)
    },
  }

  it.each(Object.entries(ways))('through %s reports that it no longer leads', async (_way, stop) => {
    const machine = new FileCounter(pathOf('a.json'))
    const replica = await open('a', { stateMachine: () => machine })
    const seen: unknown[] = []
    replica.on('role', ({ role, leaderId }) => seen.push([role, leaderId, replica.role]))
    const streamed = (async () => {
      const types: string[] = []
      for await (const { type } of replica.events()) types.push(type)
      return types
    })()
    await stop(replica, machine).catch(() => undefined)
    await replica.closed
    expect(seen).toEqual([['follower', null, 'follower']])
    expect((await streamed).at(-1)).toBe('role')
    expect(replica.status()).toMatchObject({ role: 'follower', leaderId: null, peers: [] })
    expect(replica.metrics()).toContain('balsa_role{role="leader"} 0')
  })

  it('in a listener of its election reports that last, to every listener', async () => {
    const [a, b] = await openThree()
    await a.transferLeadership('a')
    const roles: string[] = []
    b.on('role', ({ role }) => role === 'leader' && void b.close({ timeoutMs: 0 }))
    b.on('role', ({ role }) => roles.push(role))
    await a.transferLeadership('b', { timeoutMs: 1000 }).catch(() => undefined)
    await b.closed
    expect(roles.slice(-2)).toEqual(['leader', 'follower'])
  })
})

describe('a pending read', () => {
  // The first is the error of a member whose directories are both an older copy, and the second that of one with another disk.
  it.each(['CORRUPT', 'DISK_REPLACED'] as const)('gets the advice of closed when the member stops with %s', async (code) => {
    const [a, b, c] = await openThree()
    await Promise.all([b.close(), c.close()])
    const pending = a.waitFor('caught-up').catch((error: unknown) => error)
    a[FAIL](new BalsaError(code, 'a peer knows more of this member than its directory holds'))
    const reason = await a.closed
    expect(reason?.hint).toContain('replaceMember("a")')
    expect(await pending).toMatchObject({ code: 'STOPPED', hint: reason?.hint })
  })
})

describe('operating a replica', () => {
  it('measures commits and apply', async () => {
    const replica = await open('a')
    await add(replica, 3)
    for (const name of ['commit_duration_seconds_count', 'apply_batch_duration_seconds_count', 'applied_commands_total'])
      expect(replica.metrics()).toContain(`balsa_${name} 3\n`)
  })

  it('transfers leadership by name on any member, and in close if asked to', async () => {
    const [a, b, c] = await openThree()
    expect(await a.transferLeadership('b')).toBe(b.id)
    expect(await a.transferLeadership('c', { timeoutMs: 20_000 })).toBe(c.id)
    expect(c.role).toBe('leader')
    await expect(a.transferLeadership('z')).rejects.toMatchObject({ code: 'MEMBER_UNKNOWN' })
    await c.close({ transferLeadership: true })
    expect([a.role, b.role]).toContain('leader')
  })

  it('takes timeoutMs and deadlineMs in every kind of call', async () => {
    const replica = await open('a')
    await replica.propose(COMMAND, { deadlineMs: 20_000 })
    expect(await replica.read(null, { deadlineMs: 20_000 })).toBe(1)
    expect(await replica.members({ timeoutMs: 20_000 })).toHaveLength(1)
    await expect(replica.propose(COMMAND, { deadlineMs: 0 })).rejects.toMatchObject({ code: 'DEADLINE' })
    await expect(replica.propose(COMMAND, { deadlineMs: 1, timeoutMs: 2 })).rejects.toMatchObject({ code: 'INVALID' })
  })

  it('refuses an unknown option or event, and names the one that was meant', async () => {
    const replica = await open('a')
    await expect(replica.read(null, { consistency: 'stale', maxAgeMs: 100 } as object)).rejects.toThrow('unknown option maxAgeMs')
    expect(await replica.read(null, { consistency: 'stale', maxStaleMs: Infinity, deadlineMs: 1000 })).toBe(0)
    expect(() => replica.on('roles' as 'role', () => undefined)).toThrow('unknown event roles: did you mean role?')
    expect(() => replica.events({ capcity: 1 } as object)).toThrow('did you mean capacity?')
    await expect(replica.close({ timeout: 1 } as object)).rejects.toThrow('did you mean timeoutMs?')
    expect(replica.status().state).toBe('running')
  })
})

it('a member in memory whose fingerprint differs from the majority repairs itself', async () => {
  const machines: Counter[] = []
  const stateMachine = (): Counter => {
    const machine: Counter = Object.assign(new Counter(), { stateFingerprint: () => String(machine.count) })
    machines.push(machine)
    return machine
  }
  const replicas = await openThree({ stateMachine, exactlyOnce: true, divergenceCheckMs: 100, logger: SILENT_LOGGER })
  await add(replicas[0], 2)
  for (const machine of machines.slice(0, 1)) machine.count += 100
  await add(replicas[0], 1)
  await vi.waitFor(() => expect(machines).toHaveLength(4), 20_000)
  for (const replica of replicas) await vi.waitFor(async () => expect(await replica.read(null)).toBe(3), 20_000)
})
