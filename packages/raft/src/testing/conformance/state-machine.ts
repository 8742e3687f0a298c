import { asIndex, asTerm, type LogIndex, ZERO_INDEX } from '../../base/types.js'
import type { AppliedCommand, StateMachine } from '../../ports/state-machine.js'
import { type AnyStateMachine, checkDiskState, isDiskStateMachine } from '../../replica/apply/disk-machine.js'
import { type ConformanceCase, demand } from './case.js'
import { sameValue } from './same-value.js'

/** What the suite needs to know about a state machine. */
export interface StateMachineFixture<Result, Query, Answer> {
  /** A fresh machine in its empty state. */
  create(): StateMachine<Result, Query, Answer> | Promise<StateMachine<Result, Query, Answer>>
  /** At least 20 commands, in the order in which they are applied. Together they must use every feature of the machine. */
  readonly commands: readonly Uint8Array[]
  /** Queries that together return the whole state. The suite cannot compare what no query returns. */
  readonly queries: readonly Query[]
  /** Compares command results and query results. Default: structural equality. */
  equal?(a: Result | Answer, b: Result | Answer): boolean
  /** Releases a machine's resources after a case. */
  dispose?(machine: StateMachine<Result, Query, Answer>): Promise<void>
}

/** A fixture whose machine may also be a `DiskStateMachine`. */
export interface AnyMachineFixture<Result, Query, Answer> extends Omit<StateMachineFixture<Result, Query, Answer>, 'create'> {
  /** A fresh machine in its empty state. */
  create(): AnyStateMachine<Result, Query, Answer> | Promise<AnyStateMachine<Result, Query, Answer>>
}

const SMALLEST_COMMANDS = 20
const COMMANDS_PER_TERM = 7
const MS_PER_COMMAND = 250

/** Copies bytes into a plain Uint8Array, as a replica passes them. `slice` on a Buffer would share the Buffer's memory. */
const copyOf = (bytes: ArrayLike<number>): Uint8Array => new Uint8Array(bytes)

/** The machines and commands of one case. */
export class Bench<Result, Query, Answer> {
  readonly fixture: AnyMachineFixture<Result, Query, Answer>
  readonly commands: readonly AppliedCommand[]
  readonly #machines: AnyStateMachine<Result, Query, Answer>[] = []

  constructor(fixture: AnyMachineFixture<Result, Query, Answer>) {
    this.fixture = fixture
    this.commands = fixture.commands.map((command, position) => ({
      // Leave gaps in the indexes, because entries other than commands never reach the machine.
      index: asIndex(2 + position + Math.floor(position / COMMANDS_PER_TERM)),
      term: asTerm(1 + Math.floor(position / COMMANDS_PER_TERM)),
      timeMs: 1000 + position * MS_PER_COMMAND,
      command: copyOf(command),
    }))
    demand(this.commands.length >= SMALLEST_COMMANDS, `the fixture needs at least ${SMALLEST_COMMANDS} commands`)
  }

  get half(): number {
    return this.commands.length >> 1
  }

  async machine(): Promise<AnyStateMachine<Result, Query, Answer>> {
    return this.adopt(await this.fixture.create())
  }

  /** Starts a machine as a replica would whose log is synced beyond the last command. The machine is closed after the case. */
  adopt(machine: AnyStateMachine<Result, Query, Answer>): AnyStateMachine<Result, Query, Answer> {
    this.#machines.push(machine)
    if (!isDiskStateMachine(machine)) machine.durable?.logDurable(asIndex(this.indexAfter(this.commands.length) + 1))
    return machine
  }

  /** The applied index of a machine that has applied the first `count` commands. */
  indexAfter(count: number): LogIndex {
    return this.commands[count - 1]?.index ?? ZERO_INDEX
  }

  async apply(machine: AnyStateMachine<Result, Query, Answer>, from: number, to: number, batch = 8): Promise<readonly Result[]> {
    const results: Result[] = []
    for (let at = from; at < to; at += batch) {
      const commands = this.commands.slice(at, Math.min(to, at + batch))
      const answered = await machine.apply(commands)
      demand(answered.length === commands.length, `${commands.length} commands gave ${answered.length} results`)
      results.push(...answered)
    }
    return results
  }

  /** Returns a machine that has applied the first `count` commands. */
  async at(count: number): Promise<AnyStateMachine<Result, Query, Answer>> {
    const machine = await this.machine()
    await this.apply(machine, 0, count)
    return machine
  }

  async restored(chunks: readonly Uint8Array[], count: number): Promise<AnyStateMachine<Result, Query, Answer>> {
    const machine = await this.machine()
    await machine.restore(streamOf(chunks), this.indexAfter(count))
    return machine
  }

  same(a: Result | Answer, b: Result | Answer): boolean {
    return this.fixture.equal === undefined ? sameValue(a, b) : this.fixture.equal(a, b)
  }

  assertSameResults(actual: readonly Result[], expected: readonly Result[], what: string): void {
    demand(actual.length === expected.length, `${what}: ${actual.length} results instead of ${expected.length}`)
    for (const [position, result] of actual.entries()) {
      demand(this.same(result, expected[position] as Result), `${what}: the result of command ${position} differs`)
    }
  }

  assertSameState(actual: AnyStateMachine<Result, Query, Answer>, expected: AnyStateMachine<Result, Query, Answer>, what: string): void {
    for (const [position, query] of this.fixture.queries.entries()) {
      demand(this.same(actual.query(query), expected.query(query)), `${what}: query ${position} returns a different result`)
    }
  }

  differ(a: AnyStateMachine<Result, Query, Answer>, b: AnyStateMachine<Result, Query, Answer>): boolean {
    return this.fixture.queries.some((query) => !this.same(a.query(query), b.query(query)))
  }

  async dispose(): Promise<void> {
    for (const machine of this.#machines) {
      if (isDiskStateMachine(machine)) await machine.durable.close?.()
      await this.fixture.dispose?.(machine as StateMachine<Result, Query, Answer>)
    }
  }
}

export async function* streamOf(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks
}

export async function chunksOf(source: AsyncIterable<Uint8Array>): Promise<readonly Uint8Array[]> {
  const chunks: Uint8Array[] = []
  // Copy at once, because a machine may reuse its buffer for the next chunk.
  for await (const chunk of source) chunks.push(copyOf(chunk))
  return chunks
}

function cutInto(chunks: readonly Uint8Array[], size: number): readonly Uint8Array[] {
  const bytes = new Uint8Array(chunks.reduce((sum, chunk) => sum + chunk.length, 0))
  let length = 0
  for (const chunk of chunks) {
    bytes.set(chunk, length)
    length += chunk.length
  }
  const parts: Uint8Array[] = []
  for (let at = 0; at < length; at += size) parts.push(bytes.slice(at, at + size))
  return parts
}

async function fixtureSees<R, Q, A>(bench: Bench<R, Q, A>): Promise<void> {
  const { half, commands } = bench
  const [empty, middle, full] = [await bench.machine(), await bench.at(half), await bench.at(commands.length)]
  demand(bench.differ(empty, middle), 'the first half of the commands changes nothing that the queries see')
  demand(bench.differ(middle, full), 'the second half of the commands changes nothing that the queries see')
}

async function appliesDeterministically<R, Q, A>(bench: Bench<R, Q, A>): Promise<void> {
  const [first, second] = [await bench.machine(), await bench.machine()]
  const expected = await bench.apply(first, 0, bench.commands.length)
  bench.assertSameResults(await bench.apply(second, 0, bench.commands.length), expected, 'a second machine')
  bench.assertSameState(second, first, 'a second machine')
}

async function ignoresBatches<R, Q, A>(bench: Bench<R, Q, A>): Promise<void> {
  const reference = await bench.machine()
  const expected = await bench.apply(reference, 0, bench.commands.length, 1)
  for (const batch of [2, 3, bench.commands.length]) {
    const machine = await bench.machine()
    bench.assertSameResults(await bench.apply(machine, 0, bench.commands.length, batch), expected, `batches of ${batch}`)
    bench.assertSameState(machine, reference, `batches of ${batch}`)
  }
}

async function doesNotMutateCommands<R, Q, A>(bench: Bench<R, Q, A>): Promise<void> {
  await bench.at(bench.commands.length)
  for (const [position, { command }] of bench.commands.entries()) {
    demand(
      sameValue(command, copyOf(bench.fixture.commands[position] ?? [])),
      `the bytes of command ${position} were changed: they belong to the log`,
    )
  }
}

async function snapshotEqualsReplay<R, Q, A>(bench: Bench<R, Q, A>): Promise<void> {
  const { half, commands } = bench
  for (const count of [1, half, commands.length]) {
    const original = await bench.at(count)
    const copy = await bench.restored(await chunksOf(original.snapshot()), count)
    bench.assertSameState(copy, original, `a copy after ${count} commands`)
    const expected = await bench.apply(original, count, commands.length)
    bench.assertSameResults(await bench.apply(copy, count, commands.length), expected, `after a copy at ${count}`)
    bench.assertSameState(copy, original, `a copy at ${count}, after the rest`)
  }
}

async function snapshotIsFrozen<R, Q, A>(bench: Bench<R, Q, A>): Promise<void> {
  const { half, commands } = bench
  const machine = await bench.at(half)
  const chunks = machine.snapshot()[Symbol.asyncIterator]()
  // Like the replica, request the first chunk at once and read the rest later.
  const taken: Uint8Array[] = []
  let next = chunks.next()
  await bench.apply(machine, half, commands.length, 1)
  for (let result = await next; result.done !== true; result = await next) {
    taken.push(copyOf(result.value))
    next = chunks.next()
  }
  bench.assertSameState(await bench.restored(taken, half), await bench.at(half), 'a snapshot that was read while commands were applied')
  bench.assertSameState(machine, await bench.at(commands.length), 'the machine itself, after a snapshot')
}

async function snapshotsOverlap<R, Q, A>(bench: Bench<R, Q, A>): Promise<void> {
  const { half, commands } = bench
  const machine = await bench.at(half)
  const early = machine.snapshot()[Symbol.asyncIterator]()
  const first = early.next()
  await bench.apply(machine, half, commands.length)
  const late = await chunksOf(machine.snapshot())
  const taken: Uint8Array[] = []
  for (let result = await first; result.done !== true; result = await early.next()) taken.push(copyOf(result.value))
  bench.assertSameState(await bench.restored(taken, half), await bench.at(half), 'the earlier of two snapshots')
  bench.assertSameState(await bench.restored(late, commands.length), machine, 'the later of two snapshots')
}

async function snapshotMayBeAbandoned<R, Q, A>(bench: Bench<R, Q, A>): Promise<void> {
  const { half, commands } = bench
  const machine = await bench.at(half)
  const chunks = machine.snapshot()[Symbol.asyncIterator]()
  await chunks.next()
  await chunks.return?.()
  await bench.apply(machine, half, commands.length)
  const copy = await bench.restored(await chunksOf(machine.snapshot()), commands.length)
  bench.assertSameState(copy, await bench.at(commands.length), 'after an abandoned snapshot')
}

async function restoreReplaces<R, Q, A>(bench: Bench<R, Q, A>): Promise<void> {
  const { half, commands } = bench
  const older = await bench.at(half)
  const machine = await bench.at(commands.length)
  await machine.restore(older.snapshot(), bench.indexAfter(half))
  bench.assertSameState(machine, older, 'a restore over a larger state')
  const expected = await bench.apply(older, half, commands.length)
  bench.assertSameResults(await bench.apply(machine, half, commands.length), expected, 'a restore over a larger state')
}

async function emptyResets<R, Q, A>(bench: Bench<R, Q, A>): Promise<void> {
  const machine = await bench.at(bench.half)
  await machine.restore(streamOf([]), ZERO_INDEX)
  const fresh = await bench.machine()
  bench.assertSameState(machine, fresh, 'after an empty snapshot')
  const expected = await bench.apply(fresh, 0, bench.commands.length)
  bench.assertSameResults(await bench.apply(machine, 0, bench.commands.length), expected, 'after an empty snapshot')
}

async function emptyStateRoundTrips<R, Q, A>(bench: Bench<R, Q, A>): Promise<void> {
  const fresh = await bench.machine()
  const machine = await bench.at(bench.half)
  await machine.restore(fresh.snapshot(), ZERO_INDEX)
  bench.assertSameState(machine, fresh, 'the snapshot of a fresh machine')
}

async function ignoresChunkBoundaries<R, Q, A>(bench: Bench<R, Q, A>): Promise<void> {
  const original = await bench.at(bench.commands.length)
  const chunks = await chunksOf(original.snapshot())
  for (const size of [1, 7, Number.MAX_SAFE_INTEGER]) {
    bench.assertSameState(await bench.restored(cutInto(chunks, size), bench.commands.length), original, `chunks of ${size} bytes`)
  }
}

async function failsWhenInputFails<R, Q, A>(bench: Bench<R, Q, A>): Promise<void> {
  const chunks = await chunksOf((await bench.at(bench.half)).snapshot())
  async function* broken(): AsyncGenerator<Uint8Array> {
    yield* chunks.slice(0, -1)
    throw new Error('the snapshot is damaged')
  }
  const machine = await bench.machine()
  const outcome = await machine.restore(broken(), bench.indexAfter(bench.half)).then(
    () => 'resolved',
    () => 'rejected',
  )
  demand(outcome === 'rejected', 'restore succeeded although its input failed')
}

async function flushesAndRefers<R, Q, A>(bench: Bench<R, Q, A>): Promise<void> {
  const machine = await bench.machine()
  const { durable } = machine
  if (durable === undefined || durable === null) return
  if (isDiskStateMachine(machine)) checkDiskState(machine)
  demand(durable.appliedIndex === 0, `a fresh machine has appliedIndex ${durable.appliedIndex} instead of 0`)
  const all = bench.commands.length
  const expected = await bench.at(all)
  await bench.apply(machine, 0, all)
  // The last applied entry need not be a command.
  const index = asIndex(bench.indexAfter(all) + 1)
  await durable.flush(index)
  bench.assertSameState(machine, expected, 'after a flush')
  if (isDiskStateMachine(machine) || !('logDurable' in durable)) return

  demand(durable.appliedIndex >= index, `appliedIndex is ${durable.appliedIndex} after flush(${index})`)
  const reference = await chunksOf(durable.reference(index))
  await machine.restore(streamOf(reference))
  bench.assertSameState(machine, expected, 'after a restore of its own reference')
  const older = await bench.at(bench.half)
  const [outcome] = await Promise.allSettled([older.restore(streamOf(reference), index)])
  demand(outcome.status === 'rejected', 'restore accepted a reference to a newer state than its own')
}

export const MACHINE_CASES: readonly (readonly [string, <R, Q, A>(bench: Bench<R, Q, A>) => Promise<void>])[] = [
  ["the fixture's queries observe its commands", fixtureSees],
  ['equal commands give equal results and equal state', appliesDeterministically],
  ['batch boundaries do not affect results or state', ignoresBatches],
  ['commands are not changed', doesNotMutateCommands],
  ['a snapshot plus the later commands equals a full replay', snapshotEqualsReplay],
  ['a snapshot is point-in-time, even if commands are applied while it is read', snapshotIsFrozen],
  ['two snapshots may be open at once', snapshotsOverlap],
  ['a snapshot may be abandoned', snapshotMayBeAbandoned],
  ['restore replaces the whole state', restoreReplaces],
  ['an empty snapshot resets', emptyResets],
  ['the empty state survives a snapshot', emptyStateRoundTrips],
  ['chunk boundaries do not affect a restore', ignoresChunkBoundaries],
  ['restore fails when its input fails', failsWhenInputFails],
  ['durable, if present, is complete, and flush and reference keep the state', flushesAndRefers],
]

/** Returns the test cases that every `StateMachine` must pass. `fixture` is called again for each case. */
export function stateMachineConformance<Result, Query, Answer>(
  fixture: () => AnyMachineFixture<Result, Query, Answer>,
): readonly ConformanceCase[] {
  return MACHINE_CASES.map(([name, check]) => ({
    name,
    run: async () => {
      const bench = new Bench(fixture())
      try {
        await check(bench)
      } finally {
        await bench.dispose()
      }
    },
  }))
}
