import { asIndex, asTerm, BalsaError, ManualClock } from '@balsa/raft'
import { beforeEach, expect, it } from 'vitest'
import { type Command, encodeCommand } from '../model/command.js'
import { KvStateMachine } from '../machine/kv-state-machine.js'
import type { ServerResponse } from '../protocol/responses.js'
import type { Watches } from '../watch/types.js'
import { Scheduler } from '../scheduling/scheduler.js'
import { WatchStreams } from './watch-streams.js'

const KIB = 1024
const EVERYTHING = { key: new Uint8Array(1), rangeEnd: new Uint8Array(1), previous: false, noPut: false, noDelete: false }

let clock: ManualClock
let turns: Scheduler
let machine: KvStateMachine

/** A client that accepts every frame while `reads` is true. */
class Client {
  reads = true
  readonly revisions: number[] = []
  readonly errors: string[] = []
  readonly streams: WatchStreams

  constructor(watches: Watches = machine.watches) {
    this.streams = new WatchStreams(
      { watches, barrier: async () => {} },
      { send: (response) => this.#take(response), writable: () => this.reads, now: () => clock.now(), turns },
      10_000,
    )
  }

  #take(response: ServerResponse): void {
    if (response.type === 'error') this.errors.push(response.error.code)
    if (response.type === 'events') this.revisions.push(...response.watched.events.map(({ revision }) => revision))
  }
}

function apply(command: Command): void {
  machine.applyAtOnce([{ index: asIndex(machine.appliedIndex + 1), term: asTerm(1), timeMs: 1, command: encodeCommand(command) }])
}
const put = (valueBytes: number): void => apply({ type: 'put', stamp: null, key: Uint8Array.of(107), value: new Uint8Array(valueBytes) })

const microtasks = () => new Promise((resolve) => setImmediate(resolve))

/** Runs until idle, and returns the most events that all clients together received in one iteration. */
async function maxPerIteration(clients: readonly Client[]): Promise<number> {
  const count = (): number => clients.reduce((sum, { revisions }) => sum + revisions.length, 0)
  let peak = 0
  for (let before = count(); clock.pending > 0; before = count()) {
    clock.step()
    await microtasks()
    peak = Math.max(peak, count() - before)
  }
  return peak
}

beforeEach(() => {
  clock = new ManualClock()
  turns = Scheduler.of(clock)
  machine = new KvStateMachine()
})

it('sends many lagging clients only a few events in total per event-loop iteration, and all events in order', async () => {
  const clients = Array.from({ length: 100 }, () => new Client())
  for (const { streams } of clients) streams.open(1, { ...EVERYTHING, startRevision: 0 }, Number.MAX_SAFE_INTEGER)
  await microtasks()
  for (const client of clients) client.reads = false
  for (let at = 0; at < 50; at++) put(10 * KIB)
  for (const client of clients) {
    client.reads = true
    client.streams.resume()
  }
  const late = new Client()
  late.streams.open(1, { ...EVERYTHING, startRevision: 2 }, Number.MAX_SAFE_INTEGER)
  await microtasks()
  expect(late.revisions.length).toBeLessThan(10)
  expect(await maxPerIteration([...clients, late])).toBeLessThan(10)
  const all = Array.from({ length: 50 }, (_, at) => at + 2)
  for (const { revisions } of [...clients, late]) expect(revisions).toEqual(all)
})

it('thousands of watches on one connection share its time slices', async () => {
  const client = new Client()
  for (let id = 1; id <= 5000; id++) client.streams.open(id, { ...EVERYTHING, startRevision: 0 }, Number.MAX_SAFE_INTEGER)
  await microtasks()
  client.reads = false
  put(1)
  client.reads = true
  client.streams.resume()
  expect(await maxPerIteration([client])).toBeLessThan(500)
  expect(client.revisions.length).toBe(5000)
})

it('sends nothing to a client that closed or stopped reading before its time slice', async () => {
  const [gone, slow] = [new Client(), new Client()]
  for (const { streams } of [gone, slow]) streams.open(1, { ...EVERYTHING, startRevision: 0 }, Number.MAX_SAFE_INTEGER)
  await microtasks()
  for (const client of [gone, slow]) client.reads = false
  put(1)
  for (const client of [gone, slow]) {
    client.reads = true
    client.streams.resume()
  }
  gone.streams.close()
  slow.reads = false
  expect(await maxPerIteration([gone, slow])).toBe(0)
  slow.reads = true
  slow.streams.resume()
  await maxPerIteration([slow])
  expect([gone.revisions, slow.revisions, machine.watches.size]).toEqual([[], [2], 1])
})

it('a watch that waits for its time slice can be cancelled or compacted', async () => {
  const client = new Client()
  for (const id of [1, 2]) client.streams.open(id, { ...EVERYTHING, startRevision: 0 }, Number.MAX_SAFE_INTEGER)
  await microtasks()
  client.reads = false
  // Write more revisions than a watcher can have pending, and more bytes than the event cache holds.
  for (let at = 0; at < 3000; at++) put(4 * KIB)
  client.reads = true
  client.streams.resume()
  client.streams.cancel(1)
  apply({ type: 'compact', stamp: null, revision: 3000 })
  await maxPerIteration([client])
  expect([client.errors, client.revisions, machine.watches.size]).toEqual([['ABORTED', 'COMPACTED'], [], 0])
})

it('an unreadable history ends the watch with an error', async () => {
  const pull = (): never => {
    throw new BalsaError('IO_ERROR', 'the disk is gone')
  }
  const client = new Client({ revision: 1, areCaughtUp: true, open: () => ({ position: 1, pull, close: () => {} }) })
  client.streams.open(1, { ...EVERYTHING, startRevision: 0 }, 1)
  await microtasks()
  expect(client.errors).toEqual(['IO_ERROR'])
})

it('a watch that is cancelled before it starts leaks nothing, even if its id is reused', async () => {
  const { streams } = new Client()
  for (let at = 0; at < 3; at++) {
    streams.cancel(1)
    streams.open(1, { ...EVERYTHING, startRevision: 0 }, KIB)
  }
  await microtasks()
  expect(machine.watches.size).toBe(1)
  streams.close()
  expect(machine.watches.size).toBe(0)
})

it('an unauthorized watch ends at once, even without flow-control credit', async () => {
  const refused = { refusal: 'UNAUTHENTICATED', position: 0, pull: () => null, close: () => undefined } as const
  const client = new Client({ revision: 1, areCaughtUp: true, open: () => refused })
  client.streams.open(1, { ...EVERYTHING, startRevision: 1 }, 0)
  await microtasks()
  expect([client.errors, client.streams.size]).toEqual([['UNAUTHENTICATED'], 0])
})

it('reports the position of a quiet watch only when a compaction passes the last one reported', async () => {
  const positions: number[] = []
  const send = (response: ServerResponse) => {
    if (response.type === 'events') positions.push(response.watched.position)
  }
  const connection = { send, writable: () => true, now: () => clock.now(), turns }
  const streams = new WatchStreams({ watches: machine.watches, barrier: async () => {} }, connection, 1)
  streams.open(1, { ...EVERYTHING, key: Uint8Array.of(1), rangeEnd: new Uint8Array(0), startRevision: 0 }, KIB)
  await microtasks()
  // A retention of ten revisions compacts after every write.
  for (let revision = 2; revision <= 30; revision++) {
    put(1)
    if (revision > 11) apply({ type: 'compact', stamp: null, revision: revision - 10, user: '' })
  }
  expect(positions).toEqual([1, 12, 24])
})
