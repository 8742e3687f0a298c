import { asIndex, BalsaError } from '@balsa/raft'
import type { ConformanceCase, StateMachineFixture } from '@balsa/raft/conformance'
import { type AnyMachineFixture, type AnyStateMachine, chunksOf, MACHINE_CASES, MachineBench, streamOf } from '@balsa/raft/internal'
import { crashImages } from './crash-images.js'
import { type DirectoryImage, imageOf, NO_FILES, TemporaryDirectories } from './directory-image.js'

/** What `diskMachineConformance` needs to know about a state machine. */
export interface DiskMachineFixture<Result, Query, Answer> extends Omit<StateMachineFixture<Result, Query, Answer>, 'create'> {
  /** Opens the state in a directory, which is empty or holds what a crash has left. All of the machine's files must be in it. */
  open(directory: string): AnyStateMachine<Result, Query, Answer> | Promise<AnyStateMachine<Result, Query, Answer>>
}

type Fixture = DiskMachineFixture<unknown, unknown, unknown>

const TOGETHER = 'Store the index in the same transaction as the rows'

class DiskBench extends MachineBench<unknown, unknown, unknown> {
  readonly #fixture: Fixture
  readonly #directories: TemporaryDirectories

  constructor(fixture: Fixture, directories: TemporaryDirectories) {
    super(withEmptyDirectories(fixture, directories))
    this.#fixture = fixture
    this.#directories = directories
  }

  /** Opens a machine on a copy of the files. `count` is the number of commands that its index claims. */
  async open(image: DirectoryImage): Promise<{ machine: AnyStateMachine; directory: string; index: number; count: number }> {
    const directory = this.#directories.create(image)
    const machine = this.adopt(await this.#fixture.open(directory))
    const index = machine.durable?.appliedIndex
    if (index === undefined) throw new Error('the machine has no durable: test a state in memory with stateMachineConformance')
    return { machine, directory, index, count: this.commands.filter((command) => command.index <= index).length }
  }

  /** Requires that the files hold the state that their index claims, with at least `flushed` commands, and that the machine can go on. */
  async assertRecovers(image: DirectoryImage, flushed: number, when: string): Promise<void> {
    const { machine, index, count } = await this.open(image)
    if (count < flushed) throw new Error(`${when}, appliedIndex is ${index}, although entry ${this.indexAfter(flushed)} was flushed`)
    const expected = await this.at(count)
    if (this.differ(machine, expected)) throw new Error(`${when}, the state is not that of its appliedIndex ${index}. ${TOGETHER}`)
    const all = this.commands.length
    this.assertSameResults(await this.apply(machine, count, all), await this.apply(expected, count, all), when)
    this.assertSameState(machine, expected, `${when} and the later commands`)
  }

  async flush(machine: AnyStateMachine, count: number): Promise<void> {
    await machine.durable?.flush(this.indexAfter(count))
  }
}

function withEmptyDirectories(fixture: Fixture, directories: TemporaryDirectories): AnyMachineFixture<unknown, unknown, unknown> {
  if (typeof fixture.open !== 'function')
    throw new BalsaError('INVALID', 'diskMachineConformance: the fixture needs open: (directory) => new Machine(directory)')
  const create = () => fixture.open(directories.create(NO_FILES))
  return Object.assign(Object.create(fixture) as Fixture, { create })
}

async function keepsFlushed(bench: DiskBench): Promise<void> {
  const { machine, directory } = await bench.open(NO_FILES)
  await bench.assertRecovers(imageOf(directory), 0, 'after a crash of a new machine')
  for (let count = 1; count <= bench.commands.length; count++) {
    await bench.apply(machine, count - 1, count)
    await bench.flush(machine, count)
    await bench.assertRecovers(imageOf(directory), count, `after command ${count - 1}, a flush and a crash`)
  }
}

async function appliesAtomically(bench: DiskBench): Promise<void> {
  const { machine, directory } = await bench.open(NO_FILES)
  const { half, commands } = bench
  for (const [from, to] of [
    [0, half],
    [half, commands.length],
  ] as const) {
    const applyAndFlush = async (): Promise<void> => {
      await bench.apply(machine, from, to, 3)
      await bench.flush(machine, to)
    }
    for (const image of await crashImages(directory, applyAndFlush))
      await bench.assertRecovers(image, from, 'after a crash during apply or flush')
  }
}

async function restoresAtomically(bench: DiskBench): Promise<void> {
  const { half } = bench
  const source = await bench.at(half)
  const chunks = await chunksOf(source.snapshot())
  const { machine, directory } = await bench.open(NO_FILES)
  await bench.apply(machine, 0, 2)
  const restore = (target: AnyStateMachine): Promise<void> => target.restore(streamOf(chunks), bench.indexAfter(half))
  for (const image of await crashImages(directory, () => restore(machine))) {
    const reopened = await bench.open(image)
    // Like the replica, restore again only if the index is behind the snapshot.
    if (reopened.count < half) await restore(reopened.machine)
    bench.assertSameState(reopened.machine, source, `after a crash during restore, with appliedIndex ${reopened.index}`)
  }
  await bench.flush(machine, half)
  await bench.assertRecovers(imageOf(directory), half, 'after a restore, a flush and a crash')
  // A machine that has replaced its file may still be writing to the old one.
  const all = bench.commands.length
  await bench.apply(machine, half, all)
  await bench.flush(machine, all)
  await bench.assertRecovers(imageOf(directory), all, 'after a restore, more commands, a flush and a crash')
}

/** A snapshot may end at an entry that is no command. The index in the sender's files is then too low. */
async function storesGivenIndex(bench: DiskBench): Promise<void> {
  const all = bench.commands.length
  const given = asIndex(bench.indexAfter(all) + 1)
  const { machine, directory } = await bench.open(NO_FILES)
  await machine.restore((await bench.at(all)).snapshot(), given)
  await machine.durable?.flush(given)
  const { index } = await bench.open(imageOf(directory))
  if (index !== given) throw new Error(`after a restore at index ${given} and a flush, the stored appliedIndex is ${index}`)
}

const CASES = [
  ['a flushed state and its index survive a crash', keepsFlushed],
  ['a crash during apply leaves the state and its index together', appliesAtomically],
  ['a crash during restore leaves the whole state or a lower index', restoresAtomically],
  ['restore stores the index that it is given', storesGivenIndex],
] as const

/**
 * Returns the cases of `stateMachineConformance` for a machine with files, and cases that reopen those files as a kill leaves them.
 * It cannot see a missing fsync. `fixture` is called again for each case, and the machines' temporary directories are removed after it.
 */
export function diskMachineConformance<Result, Query, Answer>(
  fixture: () => DiskMachineFixture<Result, Query, Answer>,
): readonly ConformanceCase[] {
  return [...MACHINE_CASES, ...CASES].map(([name, check]) => ({
    name,
    run: async () => {
      const directories = new TemporaryDirectories()
      const bench = new DiskBench(fixture(), directories)
      try {
        await check(bench)
      } finally {
        await bench.dispose().finally(() => directories.removeAll())
      }
    },
  }))
}
