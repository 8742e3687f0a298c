import { asIndex, asTerm, ManualClock, SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { countOf } from '../backend/all-of.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { TABLES } from '../backend/backend.js'
import { writeCounters } from './counters.js'
import { type Command, encodeCommand, type KeyWriteCommand, type ModelCommand } from '../model/command.js'
import { KvStateMachine } from '../machine/kv-state-machine.js'
import { MAX_HISTORY_BYTES } from '../model/limits.js'
import { MvccStore, type StoreWrites } from './mvcc-store.js'
import { PLAIN_RANGE } from '../model/key-range.js'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

class Machine {
  machine = new KvStateMachine()
  timeMs = 1

  execute(command: Command): unknown {
    const { machine, timeMs } = this
    return machine.applyAtOnce([{ index: asIndex(machine.appliedIndex + 1), term: asTerm(1), timeMs, command: encodeCommand(command) }])[0]
  }

  put(key: string, value: string): void {
    this.execute({ type: 'put', stamp: null, key: bytes(key), value: bytes(value) })
  }

  deleteAll(): void {
    const all = { type: 'delete', key: new Uint8Array(1), rangeEnd: new Uint8Array(1), previous: false } as const
    this.execute({ type: 'txn', stamp: null, txn: { compares: [], success: [all], failure: [] } })
  }

  compact(revision = this.machine.revision): void {
    this.execute({ type: 'compact', stamp: null, revision })
    for (let at = 0; at < 100 && this.machine.advanceAtMs === 0; at++) this.execute({ type: 'advance' })
  }

  get historyBytes(): number {
    return this.machine.query({ type: 'stats' }).historyBytes
  }

  at(key: string, revision: number): string | undefined {
    const { result } = this.machine.query({
      type: 'range',
      maxBytes: Number.POSITIVE_INFINITY,
      request: { ...PLAIN_RANGE, key: bytes(key), rangeEnd: new Uint8Array(0), revision },
    })
    const [entry] = result?.entries ?? []
    return entry === undefined ? undefined : new TextDecoder().decode(entry.value)
  }
}

describe('compaction to the newest revision', () => {
  it('compacting to the newest revision frees the versions that this revision deleted or replaced', () => {
    const store = new Machine()
    const large = 'x'.repeat(100_000)
    for (let at = 0; at < 50; at++) store.put(`k${at}`, large)
    store.deleteAll()
    expect(store.historyBytes).toBeGreaterThan(5_000_000)
    store.compact()
    // Some bytes remain, because the newest history block is never compacted.
    expect(store.historyBytes).toBeLessThan(150_000)
    store.put('after', 'it')
    store.compact()
    expect(store.historyBytes).toBeLessThan(1000)
  })

  it('compaction keeps the state at the compacted revision and later, including appended values, also after a restore', async () => {
    const store = new Machine()
    for (let at = 0; at < 40; at++) {
      store.put(`p${at}`, 'y'.repeat(1000))
      store.execute({ type: 'append', stamp: null, key: bytes(`p${at}`), value: bytes('+') })
    }
    const revision = store.machine.revision + 1
    store.deleteAll()
    store.put('p1', 'new')
    for (let at = 0; at < 40; at++) store.put('q', 'z'.repeat(1000))
    store.compact(revision)
    const check = (): void => {
      expect(store.at('p1', revision)).toBeUndefined()
      expect(store.at('p2', revision)).toBeUndefined()
      expect(store.at('p1', revision + 1)).toBe('new')
      expect(store.at('q', revision + 2)).toBe('z'.repeat(1000))
    }
    check()
    const copy = new Machine()
    await copy.machine.restore(store.machine.snapshot())
    expect(copy.historyBytes).toBe(store.historyBytes)
    store.machine = copy.machine
    check()
    store.deleteAll()
    store.compact()
    store.put('end', '')
    store.compact()
    expect(store.historyBytes).toBeLessThan(20_000)
  })
})

describe('the history stays near its size limit', () => {
  const value = new Uint8Array(8000)
  const puts = (prefix: string, lease = 0n): Command => {
    const put = (at: number) => ({ type: 'put', key: bytes(`${prefix}/${at}`), value, lease, previous: false }) as const
    return { type: 'txn', stamp: null, txn: { compares: [], success: Array.from({ length: 128 }, (_, at) => put(at)), failure: [] } }
  }
  const ROUNDS = 105

  it('the history stays near its limit under large overwriting transactions, with and without time slicing', async () => {
    const store = new Machine()
    const stepping = new KvStateMachine({ clock: new ManualClock(), longCommands: { keys: 0, stepKeys: 10, isTurnOver: () => false } })
    for (let round = 1; round <= ROUNDS; round++) {
      const command = puts('k')
      store.execute(command)
      await stepping.apply([{ index: asIndex(round), term: asTerm(1), timeMs: 1, command: encodeCommand(command) }])
      expect(store.historyBytes).toBeLessThan(1.3 * MAX_HISTORY_BYTES)
    }
    expect(stepping.query({ type: 'stats' })).toEqual(store.machine.query({ type: 'stats' }))
  })

  it('the history stays near its limit when leases with many keys expire', () => {
    const store = new Machine()
    for (let lease = 1n; lease <= ROUNDS; lease++) {
      store.timeMs += 2000
      store.execute({ type: 'leaseGrant', stamp: null, lease, ttlMs: 1000 })
      store.execute(puts(`${lease}`, lease))
      expect(store.historyBytes).toBeLessThan(1.3 * MAX_HISTORY_BYTES)
    }
  })
})

describe('a sweep', () => {
  const contentOf = (backend: MemoryBackend): string[] =>
    TABLES.flatMap((table) =>
      backend
        .page(table, { from: '', to: null }, Number.MAX_SAFE_INTEGER)
        .map(({ key, value }) => `${table} ${JSON.stringify(key)} ${Buffer.from(value).toString('hex')}`),
    )

  it('compaction gives identical tables with and without cached block summaries', () => {
    const random = new SeededRandom(20_261_220)
    const below = (limit: number): number => Math.floor(random.next() * limit)
    const sides = [new MemoryBackend(), new MemoryBackend()].map((backend) => ({ backend, store: new MvccStore(backend, 600) }))
    let revision = 0
    let compacted = 0
    for (let index = 1; index <= 6000; index++) {
      const [key, value] = [bytes(`k${below(12)}`), new Uint8Array(below(below(30) === 0 ? 9000 : 300)).fill(index)]
      const kind = below(10)
      const command: ModelCommand | KeyWriteCommand =
        kind === 0 ? { type: 'delete', stamp: null, key }
        : kind < 4 ? { type: 'append', stamp: null, key, value }
        : kind === 4 && below(20) === 0 ? { type: 'compact', stamp: null, revision: revision - below(40) }
        : { type: 'put', stamp: null, key, value } // biome-ignore format: a table
      // The second store occasionally loses its caches.
      const forgets = below(50) === 0
      for (const [at, side] of sides.entries()) {
        if (at === 1 && forgets) side.store = new MvccStore(side.backend, 600)
        const run = (writes: StoreWrites): void => {
          writes.prepare(index)
          writes.execute(command, index, index)
        }
        side.store.batch(index, run, writeCounters)
        revision = side.store.revision
        compacted = side.store.compactedRevision
      }
      if (index % 100 !== 0) continue
      const [one, other] = sides.map(({ backend }) => contentOf(backend))
      expect(other).toEqual(one)
    }
    expect(compacted).toBeGreaterThan(4000)
    // The index entries of compacted blocks are gone too.
    for (const { backend } of sides) expect(countOf(backend, 'past', { from: '', to: null }, 10_000)).toBeLessThan(200)
  })
})

it.each([
  [4, true],
  [5, false],
])('at cluster version %i, a deleted and compacted value of a quiet store is in its backup: %s', async (clusterVersion, isKept) => {
  const store = new Machine()
  store.execute({ type: 'epoch', clusterVersion, id: 1, maxHistoryBytes: MAX_HISTORY_BYTES, restarted: false })
  store.put('key', 'secret')
  store.deleteAll()
  store.compact()
  for (const value of ['second', 'third']) store.put('key', value)
  let backup = ''
  for await (const chunk of store.machine.snapshot()) backup += new TextDecoder().decode(chunk)
  expect(backup.includes('secret')).toBe(isKept)
  expect(store.at('key', store.machine.revision - 1)).toBe('second')
})
