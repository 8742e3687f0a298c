import { type Command, encodeCommand, KvStateMachine, MAX_CLUSTER_VERSION } from '@balsa/machine/internal'
import {
  asIndex,
  asMemberId,
  asTerm,
  BalsaError,
  foundingConfiguration,
  ManualClock,
  MemoryFileSystem,
  type PeerCallHandler,
  type ReplicaStatus,
  SeededRandom,
} from '@balsa/raft'
import { FAIL, LASTING_MS, SpaceKeeper } from '@balsa/raft/internal'
import { expect, it, vi } from 'vitest'
import { COMPACTED_EARLY, EarlyCompaction, type EarlyCompactionOptions } from './early-compaction.js'

const MIB = 8192
const key = Uint8Array.of(1)
const PUT: Command = { type: 'put', stamp: null, key, value: new Uint8Array(MIB) }
const DELETE: Command = { type: 'delete', stamp: null, key }
const APPEND: Command = { type: 'txn', stamp: null, txn: { compares: [], success: [], failure: [{ type: 'append', key, value: key }] } }

/** Members with the given free space and 24 MiB of history. They share one state machine, as if every commit were instant. */
async function cluster(...freeMib: number[]) {
  const [clock, machine] = [new ManualClock(), new KvStateMachine()]
  let index = 0
  const run = (command: Command) =>
    machine.applyAtOnce([{ index: asIndex(++index), term: asTerm(1), timeMs: 0, command: encodeCommand(command) }])
  run({ type: 'epoch', clusterVersion: MAX_CLUSTER_VERSION, id: 1, maxHistoryBytes: 2 ** 31, restarted: false })
  for (let at = 0; at < 25; at++) run(PUT)
  const compact = async (revision: number) => {
    run({ type: 'compact', stamp: null, revision })
    while (machine.advanceAtMs === 0) run({ type: 'advance' })
  }
  const configuration = foundingConfiguration(
    freeMib.map((_, at) => ({ id: asMemberId(at + 1), name: '', address: '', clientAddress: '' })),
  )
  const handlers = new Map<number, PeerCallHandler>()
  const failures = new Map<number, 'UNAVAILABLE' | 'UNSUPPORTED'>()
  const historyMib = () => Math.round(machine.query({ type: 'stats' }).historyBytes / MIB)
  const start = async (initialMib: number, at: number) => {
    const [id, space, fileSystem, warn] = [asMemberId(at + 1), new SpaceKeeper(clock, () => undefined), new MemoryFileSystem(), vi.fn()]
    const freeBytes = () => ((freeMib[at] ?? initialMib) + 24 - historyMib()) * MIB
    await fileSystem.makeDirectory('data')
    await space.open({ fileSystem, directory: 'data', random: new SeededRandom(1), mibBytes: MIB, freeBytes })
    const replica: EarlyCompactionOptions['replica'] = {
      id,
      [FAIL]: (error) => expect.unreachable(error.message),
      status: () => ({ configuration, logBytes: 0 }) as ReplicaStatus,
      handlePeerCalls: (_method, handler) => {
        handlers.set(id, handler)
        return { [Symbol.dispose]: () => undefined }
      },
      callPeer: async (to, _method, request) => {
        const handler = failures.has(to) ? undefined : handlers.get(to)
        if (handler === undefined) throw new BalsaError(failures.get(to) ?? 'UNAVAILABLE', 'no response')
        return handler(request, id)
      },
    }
    return { space, warn, compaction: new EarlyCompaction({ clock, logger: { warn }, machine, replica, space, compact }) }
  }
  const members = await Promise.all(freeMib.map(start))
  const logged = () => members.map(({ warn }) => warn.mock.calls.filter(([, message]) => message === COMPACTED_EARLY).length)
  return {
    members,
    configuration,
    free: freeMib,
    failures,
    historyMib,
    logged,
    pass: (periods: number) => clock.advanceAsync(periods * LASTING_MS),
  }
}

it.each([
  [[40], 24],
  [[8], 13],
  [[8, 5000, 5000], 13],
  [[8, 8, 5000], 13],
  [[8, 5000], 13],
])('with %j MiB free, keeps %i of 24 MiB of history, and every member logs a loss', async (free, kept) => {
  const { pass, historyMib, logged } = await cluster(...free)
  await pass(3)
  expect(historyMib()).toBe(kept)
  expect(logged()).toEqual(free.map(() => Number(kept < 24)))
})

it('compacts although the peers cannot be told', async () => {
  const { pass, historyMib, logged, failures, free } = await cluster(5000, 5000, 5000)
  failures.set(2, 'UNSUPPORTED').set(3, 'UNAVAILABLE')
  free[0] = 8
  await pass(0.9)
  expect(historyMib()).toBe(24)
  await pass(0.2)
  expect([historyMib(), logged()]).toEqual([13, [1, 0, 0]])
})

it('gives up no history for a learner, until it is promoted', async () => {
  const { pass, historyMib, free, configuration } = await cluster(5000, 5000)
  const { voters } = configuration
  Object.assign(configuration, { voters: voters.slice(0, 1), learners: voters.slice(1) })
  free[1] = 8
  await pass(3)
  expect(historyMib()).toBe(24)
  Object.assign(configuration, { voters, learners: [] })
  await pass(0.2)
  expect(historyMib()).toBe(13)
})

it('lets a full member accept only commands that add no data', async () => {
  const [member] = (await cluster(8)).members
  expect([PUT, APPEND, DELETE].filter((command) => member?.space.admits(encodeCommand(command)))).toEqual([DELETE])
})
