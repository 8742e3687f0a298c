/** The state machine on the engine, which writes sessions and counters only when it needs them. */
import { type Backend, type Command, encodeCommand, KvStateMachine, MemoryBackend, TABLES, type TableReader } from '@balsa/machine/internal'
import { type AppliedCommand, asIndex, asTerm, ManualClock, MemoryFileSystem, type SeededRandom } from '@balsa/raft'
import { expect, it, vi } from 'vitest'
import { ALL, dump, forSeeds, idle, open, randomValue, send, stillClock, textOf } from './engine.test-support.js'
import { Tables } from './tree/tables.js'

const entryOf = (index: number, command: Command, timeMs = index): AppliedCommand => ({
  index: asIndex(index),
  term: asTerm(1),
  timeMs,
  command: encodeCommand(command),
})
const openSession = (index: number, ttlMs = 60_000): Command => ({
  type: 'openSession',
  ttlMs,
  clientNonce: new TextEncoder().encode(String(index).padStart(16)),
})
const append = (session: number, sequence: number, firstUnanswered = sequence): Command => ({
  type: 'append',
  stamp: { session, sequence, firstUnanswered },
  key: Uint8Array.of(1),
  value: Uint8Array.of(1),
})
const run = (machine: KvStateMachine, command: Command) => machine.applyAtOnce([entryOf(machine.appliedIndex + 1, command)])

/** Leaves out a session's last number, its rank in the activity order. A restart keeps that order, but not the ranks. */
const contentOf = (reader: TableReader): string =>
  TABLES.flatMap((table) =>
    reader.page(table, ALL, 1e9).map(({ key, value }) => {
      const text = textOf(value) ?? ''
      return `${table} ${key} ${table === 'sessions' ? text.replace(/[\x80-\xff]*[^]$/, '') : text}`
    }),
  ).join('\n')

/** A log of clients that pipeline, retry, leave and expire, applied on a backend that cannot defer writes. */
class Reference {
  readonly backend: Backend = new MemoryBackend({ persistent: true })
  readonly machine = new KvStateMachine({ backend: this.backend })
  readonly log: AppliedCommand[] = []
  readonly results: unknown[] = []
  /** The tables and the state hash after each index. */
  readonly states = [{ content: '', hash: this.machine.stateHash }]
  readonly #sessions: { id: number; sequence: number; firstUnanswered: number }[] = []

  grow(random: SeededRandom): void {
    const index = this.log.length + 1
    const entry = entryOf(index, this.#command(random, index), this.machine.timeMs + random.int(random.pick([20, 20, 20, 300])))
    const [result] = this.machine.applyAtOnce([entry])
    if (result?.type === 'sessionOpened') this.#sessions.push({ id: result.session, sequence: 1, firstUnanswered: 1 })
    this.log.push(entry)
    this.results.push(result)
    this.states.push({ content: contentOf(this.backend), hash: this.machine.stateHash })
  }

  #command(random: SeededRandom, index: number): Command {
    if (index === 40) return { type: 'epoch', clusterVersion: 6, id: 1, maxHistoryBytes: 2000, restarted: false }
    if (this.#sessions.length === 0 || random.bool(0.08)) return openSession(index, 1000)
    const session = random.pick(this.#sessions.slice(-4))
    if (random.bool(0.02)) return { type: 'closeSession', session: session.id }
    if (random.bool(0.7)) session.sequence += 1
    if (random.bool(0.3)) session.firstUnanswered += random.int(session.sequence - session.firstUnanswered + 1)
    const stamp = { session: session.id, sequence: session.sequence - random.int(2), firstUnanswered: session.firstUnanswered }
    stamp.sequence = Math.max(stamp.sequence, stamp.firstUnanswered)
    const put = (key: number) => ({ type: 'put', key: Uint8Array.of(key), value: randomValue(random), lease: 0n, previous: true }) as const
    if (random.bool(0.2)) return { type: 'txn', stamp, txn: { compares: [], success: [1, 2, 3, 4].map(put), failure: [] } }
    return { type: 'put', stamp, key: Uint8Array.of(1 + random.int(4)), value: randomValue(random) }
  }
}

class Member {
  readonly disk = new MemoryFileSystem()
  engine!: Awaited<ReturnType<typeof open>>
  machine!: KvStateMachine

  async start(): Promise<this> {
    this.engine = await open(this.disk)
    this.machine = new KvStateMachine({ backend: this.engine, clock: stillClock(), longCommands: { keys: 3, stepKeys: 1 } })
    return this
  }

  async restart(flush: boolean): Promise<void> {
    await this.engine.close({ flush })
    this.disk.crash()
    await this.start()
  }

  async fetchFrom(other: Member): Promise<void> {
    const index = asIndex(other.machine.appliedIndex)
    expect(await send(other.engine, this.engine)).toBe(true)
    await this.machine.restore(this.machine.durable?.reference(index) ?? other.machine.snapshot())
  }
}

it('gives the results, hashes and tables of a backend that writes at once, through crashes, restarts and state transfers', () =>
  forSeeds(2, async (random) => {
    const reference = new Reference()
    const members = [await new Member().start(), await new Member().start()] as const
    const check = ({ engine, machine }: Member, reader: TableReader = engine): void =>
      expect({ content: contentOf(reader), hash: machine.stateHash }).toEqual(reference.states[engine.appliedIndex])
    const events: ((member: Member, other: Member) => unknown)[] = [
      (member) => member.restart(false).then(() => check(member)),
      (member) => member.restart(true).then(() => check(member)),
      (member) => member.engine.flush(),
      (member) => member.engine.defragment(),
      (member, other) => other.machine.appliedIndex > member.machine.appliedIndex && member.fetchFrom(other).then(() => check(member)),
      (member, other) => other.machine.appliedIndex > member.machine.appliedIndex && member.machine.restore(other.machine.snapshot()),
      (member) => {
        const snapshot = member.engine.snapshot()
        check(member, snapshot)
        snapshot.close()
      },
    ]
    while (reference.log.length < 300) {
      for (let count = random.int(6); count > 0; count--) reference.grow(random)
      const [member, other] = random.bool() ? members : [members[1], members[0]]
      while (member.machine.appliedIndex < reference.log.length) {
        const from = member.machine.appliedIndex
        const to = from + 1 + random.int(4)
        expect(await member.machine.apply(reference.log.slice(from, to))).toEqual(reference.results.slice(from, to))
      }
      const event = random.pick(events)
      if (random.bool(0.4)) await (random.bool() ? event(member, other) : event(other, member))
    }
    for (const member of members) check(member)
  }))

it.each<[string, (member: Member) => Promise<Member>]>([
  ['a restart', (member) => member.restart(true).then(() => member)],
  ['a crash', (member) => member.engine.flush().then(() => member.restart(false).then(() => member))],
  ['a state transfer', (member) => new Member().start().then((other) => other.fetchFrom(member).then(() => other))],
])('answers a retry with the first result after %s', async (_, next) => {
  const member = await new Member().start()
  const results = [openSession(1), append(1, 1), append(1, 2)].map((command) => run(member.machine, command))
  const { machine } = await next(member)
  expect([machine.appliedIndex, run(machine, append(1, 2)), machine.revision]).toEqual([3, results[2], 3])
})

it("includes the sessions in a checkpoint that the engine's timer starts", async () => {
  const [disk, clock] = [new MemoryFileSystem(), new ManualClock()]
  const sides = [await open(disk, { clock, limits: {} }), new MemoryBackend({ persistent: true })] as const
  for (const machine of sides.map((backend) => new KvStateMachine({ backend })))
    for (const command of [openSession(1), append(1, 1), append(1, 2)]) run(machine, command)
  clock.advance(5000)
  await idle()
  expect(dump(await open(disk.fork()))).toBe(dump(sides[1]))
})

it('writes no row for a result that is acknowledged between checkpoints, and defers a bounded number of rows', async () => {
  const engine = await open(new MemoryFileSystem(), { limits: {} })
  const machine = new KvStateMachine({ backend: engine })
  const spies = [vi.spyOn(Tables.prototype, 'put'), vi.spyOn(Tables.prototype, 'delete')]
  const rowsWritten = (work: () => void): string[] => {
    for (const spy of spies) spy.mockClear()
    work()
    return spies.flatMap((spy) => spy.mock.calls.map(([table]) => table)).filter((table) => /sessions|answers|meta/.test(table))
  }
  const freeze = (): void => engine.snapshot().close()
  try {
    run(machine, openSession(1))
    freeze()
    const sequential = (): void => Array.from({ length: 2000 }).forEach((_, at) => run(machine, append(1, at + 1)))
    expect(rowsWritten(sequential)).toEqual([])
    expect(rowsWritten(freeze)).toEqual(['meta', 'sessions', 'answers', 'meta'])
    for (let count = 0; count < 1500; count++) {
      run(machine, openSession(machine.appliedIndex))
      run(machine, append(machine.appliedIndex, 1))
    }
    expect(rowsWritten(freeze).length).toBeLessThanOrEqual(1024 + 2)
    expect(engine.countSome('answers', ALL, 1e9).keys).toBe(1501)
  } finally {
    for (const spy of spies) spy.mockRestore()
  }
})

it.each(['timer', 'close'])('writes no checkpoint if a deferred write fails at the %s', async (occasion) => {
  const [disk, clock] = [new MemoryFileSystem(), new ManualClock()]
  const engine = await open(disk, { clock, limits: {} })
  engine.write(1, () => engine.deferWrites((batch) => batch.put('meta', '', Uint8Array.of(1))))
  if (occasion === 'timer') clock.advance(5000)
  const failure = occasion === 'timer' ? engine.failed : engine.close().catch((error: unknown) => error)
  expect(await failure).toMatchObject({ code: 'STATE_MACHINE_FAILED' })
  await idle()
  expect((await open(disk.fork())).appliedIndex).toBe(0)
})

it.each(['a read', 'a snapshot'])(
  'a writer does not wait for a timer after %s has made many deferred writes',
  async (cause) => {
    const engine = await open(new MemoryFileSystem())
    engine.write(1, () =>
      engine.deferWrites((batch) => {
        for (let at = 0; at < 3000; at++) batch.put('sessions', `session${at}`, new Uint8Array(20))
      }),
    )
    if (cause === 'a read') engine.get('sessions', 'session0')
    else engine.snapshot()
    // The clock stands still, so no timer starts the checkpoint.
    await engine.ready()
    expect(engine.ready()).toBeNull()
  },
  10_000,
)
