import {
  type Command,
  encodeCommand,
  keyFromString as bytes,
  KvStateMachine,
  PLAIN_RANGE,
  type TxnOperation,
} from '@balsa/machine/internal'
import { asIndex, asTerm, type Clock, MemoryFileSystem, SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { open } from './engine.test-support.js'

const KEYS = 300
const READ_MS = 8
/** The most disk reads allowed per event-loop iteration. It covers two steps, each of which descends the tree and reads one value. */
const FEW_READS = 10
const ALL = { ...PLAIN_RANGE, key: bytes('k'), rangeEnd: bytes('l') }
const keyOf = (at: number): Uint8Array => bytes(`k${at}`)

/** Opens a state machine with a cold cache on a disk that takes 8 ms per read. Records the most reads in one event-loop iteration. */
async function onColdDisk(readMs = (_nth: number) => READ_MS) {
  const fileSystem = new MemoryFileSystem()
  const disk = { nowMs: 0, reads: 0, maxReads: 0, total: 0 }
  const clock: Clock = {
    now: () => disk.nowMs,
    setTimer: () => ({ cancel: () => undefined }),
    defer: (callback) =>
      void setImmediate(() => {
        disk.reads = 0
        callback()
      }),
  }
  const entryOf = (machine: KvStateMachine, command: Command) => [
    { index: asIndex(machine.appliedIndex + 1), term: asTerm(1), timeMs: 0, command: encodeCommand(command) },
  ]
  const written = await open(fileSystem, { limits: {} })
  const first = new KvStateMachine({ backend: written })
  for (const at of new SeededRandom(1).shuffle(Array.from({ length: KEYS }, (_, each) => each)))
    first.applyAtOnce(entryOf(first, { type: 'put', stamp: null, key: keyOf(at), value: new Uint8Array(1024) }))
  await written.close()

  const openFile = fileSystem.open.bind(fileSystem)
  fileSystem.open = async (...parameters) => {
    const handle = await openFile(...parameters)
    const readSync = handle.readSync?.bind(handle)
    handle.readSync = (position, into) => {
      disk.nowMs += readMs(disk.total)
      disk.total += 1
      disk.maxReads = Math.max(disk.maxReads, ++disk.reads)
      return readSync?.(position, into) ?? 0
    }
    return handle
  }
  const machine = new KvStateMachine({ backend: await open(fileSystem, { limits: {} }), clock })
  const write = (success: TxnOperation[]) =>
    machine.apply(entryOf(machine, { type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } }))
  const reset = () => Object.assign(disk, { reads: 0, maxReads: 0, total: 0 })
  reset()
  return { machine, disk, clock, write, reset }
}

type Setup = Awaited<ReturnType<typeof onColdDisk>>

const singleKeys = Array.from(
  { length: KEYS },
  (_, at): TxnOperation => ({ type: 'range', request: { ...ALL, key: keyOf(at), rangeEnd: bytes('') } }),
)
const PUT: TxnOperation = { type: 'put', key: bytes('other'), value: bytes(''), lease: 0n, previous: false }

const list = async ({ machine }: Setup, revision = 0) =>
  (await machine.scan({ type: 'scan', request: { ...ALL, revision }, maxBytes: Infinity })).result?.entries.length

async function keysWritten({ write }: Setup, operations: TxnOperation[]) {
  const [result] = await write(operations)
  const responses = result?.type === 'txn' ? (result.responses ?? []) : []
  return responses.flatMap((response) =>
    response.type === 'range' ? response.entries : response.type === 'delete' ? response.previous : [],
  ).length
}

/** Counts a watch's events. Like a client connection, it yields to the event loop after each 64 KiB. */
function watch({ machine, clock }: Setup): Promise<number> {
  return new Promise((resolve) => {
    let seen = 0
    const pull = (): void => {
      for (let remaining = 64 * 1024; remaining > 0;) {
        const delivery = watcher.pull(remaining)
        if (delivery?.type !== 'events') return
        remaining -= delivery.bytes + delivery.passedBytes
        seen += delivery.events.length
      }
      if (seen < KEYS) clock.defer(pull)
      else resolve(seen)
    }
    const request = { key: ALL.key, rangeEnd: ALL.rangeEnd, startRevision: 1, previous: true, noPut: false, noDelete: false }
    const watcher = machine.watches.open(request, () => clock.defer(pull))
    clock.defer(pull)
  })
}

describe('disk reads with a cold cache', () => {
  it.each<[string, (setup: Setup) => Promise<number | undefined>]>([
    ['a list', (setup) => list(setup)],
    [
      'a list at an earlier revision',
      async (setup) => {
        await setup.write([{ type: 'delete', ...ALL, previous: false }])
        setup.reset()
        return list(setup, KEYS + 1)
      },
    ],
    [
      'a transaction that reads',
      async ({ machine }) =>
        (await machine.query({ type: 'txn', txn: { compares: [], success: singleKeys, failure: [] } }).answer).outcome?.responses.length,
    ],
    ['a transaction that writes and lists', (setup) => keysWritten(setup, [PUT, { type: 'range', request: ALL }])],
    ['a transaction that writes and reads keys', (setup) => keysWritten(setup, [PUT, ...singleKeys])],
    ['a deletion that returns its keys', (setup) => keysWritten(setup, [{ type: 'delete', ...ALL, previous: true }])],
    ['a watch from the start', watch],
  ])('%s yields to the event loop every few disk reads', async (_, work) => {
    const setup = await onColdDisk()
    expect(await work(setup)).toBe(KEYS)
    expect(setup.disk.total).toBeGreaterThan(KEYS / 2)
    expect(setup.disk.maxReads).toBeLessThanOrEqual(FEW_READS)
  })

  it('reads no old value for a transaction of plain puts, and slices it if a watcher needs them', async () => {
    const { machine, write, reset, disk } = await onColdDisk()
    const puts = (first: number) => Array.from({ length: 100 }, (_, at) => ({ ...PUT, key: keyOf(3 * at + first) }))
    // The first transaction loads the leaves.
    await write(puts(0))
    reset()
    expect(write(puts(1))).toMatchObject([{ type: 'txn' }])
    expect(disk.total).toBe(0)
    machine.watches.open({ ...ALL, startRevision: 0, previous: false, noPut: false, noDelete: false }, () => undefined)
    await write(puts(2))
    expect(disk.maxReads).toBeLessThanOrEqual(FEW_READS)
  })

  // A sliced command freezes the tables, so all later writes copy their leaves: twice the CPU time, and 64 MiB more memory.
  it('does not slice transactions on a fast disk because of one pause in each', async () => {
    const { write, reset, disk } = await onColdDisk((nth) => (nth === 3 ? 50 : 0))
    const pauses = []
    for (let first = 0; first < KEYS; first += 100) {
      reset()
      const results = write(Array.from({ length: 100 }, (_, at) => ({ ...PUT, key: keyOf(first + at), previous: true })))
      expect(results).toMatchObject([{ type: 'txn' }])
      pauses.push(disk.nowMs / 50)
    }
    expect(pauses).toEqual([1, 2, 3])
  })
})
