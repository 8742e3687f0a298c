import process from 'node:process'
import { SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import type { Table, TableRange, TableReader } from '../backend/backend.js'
import { keyFromString as bytes } from '../backend/byte-string.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { ReadThrough } from '../backend/read-through.js'
import { DrivenMachine, epoch, put } from '../machine/driven-machine.test-support.js'
import type { Command } from '../model/command.js'
import { RangeScan } from './range.js'
import { PLAIN_RANGE, type RangeRequest } from '../model/key-range.js'
import { VersionReader } from './reader.js'

/** Counts table lookups, and the keys that they list. */
class CountingTables extends ReadThrough {
  lookups = 0
  listed = 0
  readonly #tables: TableReader

  constructor(tables: TableReader) {
    super()
    this.#tables = tables
  }

  protected reader(): TableReader {
    this.lookups += 1
    return this.#tables
  }

  override keys(table: Table, range: TableRange, limit: number) {
    const keys = super.keys(table, range, limit)
    this.listed += keys.length
    return keys
  }
}

const name = (at: number): string => `k${String(at).padStart(5, '0')}`
const remove = (from: string, to: string): Command => ({
  type: 'txn',
  stamp: null,
  txn: { compares: [], success: [{ type: 'delete', key: bytes(from), rangeEnd: bytes(to), previous: false }], failure: [] },
})

function setup() {
  const backend = new MemoryBackend()
  const machine = new DrivenMachine({ backend })
  machine.run(epoch(1))
  const fill = (prefix: string, from: number, to: number): void => {
    for (let at = from; at < to; at++) machine.run(put(prefix + name(at)))
  }
  const read = (revision: number, parts: Partial<RangeRequest> = {}) => {
    const tables = new CountingTables(backend)
    const request = { ...PLAIN_RANGE, key: bytes('k'), rangeEnd: bytes('l'), ...parts }
    const { entries } = new RangeScan(new VersionReader(tables), request, revision).run()
    return { keys: entries.map(({ key }) => key), lookups: tables.lookups, listed: tables.listed }
  }
  return { machine, fill, read }
}

describe('a range at an earlier revision', () => {
  const DELETED = 4000

  it('a range at an old revision does not scan the keys that were deleted before that revision', () => {
    const { machine, fill, read } = setup()
    fill('', 0, DELETED + 1)
    machine.run(remove('k', name(DELETED)))
    const { revision } = machine
    machine.run(put('unrelated'))
    for (const descending of [false, true]) {
      const { keys, lookups, listed } = read(revision, { limit: 1, descending })
      expect(keys).toEqual([name(DELETED)])
      expect(lookups + listed).toBeLessThan(150)
    }
    // With a long history after the revision, the read must list the deleted keys, but need not look each one up.
    fill('other', 0, 3 * DELETED)
    expect(read(revision, { limit: 1 }).lookups).toBeLessThan(DELETED / 10)
  })

  const seeds = process.env['BALSA_SEED'] === undefined ? [1, 2, 3] : [Number(process.env['BALSA_SEED'])]
  it.each(seeds)('a range at an old revision returns exactly the keys that existed then (BALSA_SEED=%i)', (seed) => {
    const random = new SeededRandom(seed)
    const { machine, fill, read } = setup()
    const states = new Map<number, string[]>()
    for (let round = 0; round < 12; round++) {
      const [putFrom, deleteFrom] = [random.int(800), random.int(800)]
      fill('', putFrom, putFrom + random.int(400))
      machine.run(remove(name(deleteFrom), name(deleteFrom + random.int(round < 8 ? 800 : 40))))
      states.set(machine.revision, machine.query({ type: 'range', request: ALL, maxBytes: Infinity }).result?.entries.map(keyOf) ?? [])
    }
    for (const [revision, keys] of states) {
      expect(read(revision).keys).toEqual(keys)
      expect(read(revision, { descending: true }).keys).toEqual([...keys].reverse())
    }
  })
})

const ALL = { ...PLAIN_RANGE, key: bytes('k'), rangeEnd: bytes('l') }
const keyOf = ({ key }: { readonly key: string }): string => key
