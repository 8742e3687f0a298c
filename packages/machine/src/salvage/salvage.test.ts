import { type AppliedCommand, SeededRandom } from '@balsa/raft'
import { expect, it } from 'vitest'
import { allOf } from '../backend/all-of.js'
import type { Backend, Table } from '../backend/backend.js'
import { keyFromString, keyToString } from '../backend/byte-string.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { DrivenMachine, epoch, put } from '../machine/driven-machine.test-support.js'
import type { Command } from '../model/command.js'
import { readCounters } from '../mvcc/counters.js'
import { walkHistory } from '../mvcc/history.js'
import { PLAIN_RANGE } from '../model/key-range.js'
import { VersionReader } from '../mvcc/reader.js'
import type { TxnOperation } from '../model/txn.js'
import { Salvage } from './salvage.js'

const KEYS = Array.from({ length: 12 }, (_, at) => `k${at}`)
const persistent = (): Backend => Object.assign(new MemoryBackend(), { persistent: true })
const entriesOf = (backend: Backend, table: Table) => [...allOf(backend, table, 64)]
const txn = (...success: TxnOperation[]): Command => ({ type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } })
const write = (key: string): TxnOperation => ({
  type: 'put',
  key: keyFromString(key),
  value: new Uint8Array(300),
  lease: 0n,
  previous: false,
})
const remove = (key: string): TxnOperation => ({ type: 'delete', key: keyFromString(key), rangeEnd: new Uint8Array(0), previous: false })

async function* log(...entries: AppliedCommand[]) {
  yield* entries
}

const original = persistent()
const machine = new DrivenMachine({ backend: original })
const random = new SeededRandom(1)
machine.run(epoch(1), { type: 'openSession', ttlMs: 60_000, clientNonce: new Uint8Array(16) })
machine.run({ type: 'leaseGrant', stamp: { session: machine.appliedIndex, sequence: 1, firstUnanswered: 1 }, lease: 6n, ttlMs: 5000 })
machine.run({ type: 'leaseGrant', stamp: null, lease: 5n, ttlMs: 5000 }, put('a', 'leased', 5n), put('b', 'leased', 5n))
for (let step = 0; step < 120; step++) {
  const key = `k${Math.floor(random.next() * KEYS.length)}`
  const append: Command = { type: 'append', stamp: null, key: keyFromString(key), value: Uint8Array.of(step) }
  machine.run([put(key, String(step)), txn(remove(key)), txn(...KEYS.slice(5).map(write))][Math.floor(random.next() * 6)] ?? append)
}
machine.run(put('k0'), txn(write('k1'), remove('k0'), write('k2')))

const withLoss = (damaged: Table, isLost: (at: number) => boolean) =>
  Salvage.survey({
    appliedIndex: original.appliedIndex,
    scan: (table) =>
      entriesOf(original, table).map((entry, at) =>
        table === damaged && isLost(at) ? { lost: { from: entry.key, to: null, keys: 1 } } : entry,
      ),
  })

/** Every version and event from `from` on. */
function historyOf(backend: Backend, from: number): string[] {
  const [reader, seen] = [new VersionReader(backend), [] as string[]]
  for (let revision = from; revision <= machine.revision; revision++)
    for (const key of KEYS) seen.push(keyToString(reader.at(key, revision)?.value ?? Uint8Array.of(255)))
  walkHistory(backend, from, 0, (event) => seen.push(`${event.revision} ${event.name} ${reader.writtenBy(event)?.version}`) > 0)
  return seen
}

const blocks = entriesOf(original, 'history')
it.each([...blocks.map((_, at) => ['history', at] as const), ['past', 0] as const, ['chains', 0] as const])(
  'salvage loses only old revisions if table %s is corrupt at entry %d',
  async (table, lost) => {
    const [salvage, backend] = [await withLoss(table, (at) => at === lost), persistent()]
    expect(await salvage.losesOnlyHistory(log())).toBe(true)
    await salvage.copyTo(backend)
    const { compactedRevision } = readCounters(backend)
    if (table === 'history' && lost < blocks.length - 2) expect(compactedRevision).toBeLessThan(machine.revision)
    expect(historyOf(backend, compactedRevision)).toEqual(historyOf(original, compactedRevision))
    for (const kept of ['current', 'leaseKeys', 'sessions'] as const) expect(entriesOf(backend, kept)).toEqual(entriesOf(original, kept))

    // Check that a later compaction leaves no index entries behind, and that the counters stay correct.
    const saved = new DrivenMachine({ backend })
    for (let at = 0; at < 40; at++) saved.run(put(`new${at}`))
    saved.run({ type: 'compact', stamp: null, revision: saved.revision }, ...blocks.map((): Command => ({ type: 'advance' })))
    const bytes = entriesOf(backend, 'history').reduce((sum, { key, value }) => sum + key.length + value.length, 0)
    expect([readCounters(backend).historyBytes, entriesOf(backend, 'past'), entriesOf(backend, 'chains')]).toEqual([bytes, [], []])
    expect((await saved.copy()).keys).toBe(machine.keys + 40)
  },
)

it('losesOnlyHistory is false if a logged write reads a lost revision, or if nothing is damaged', async () => {
  const reading = (revision: number) =>
    log(
      machine.entry(
        txn(write('x'), { type: 'range', request: { ...PLAIN_RANGE, key: keyFromString('a'), rangeEnd: new Uint8Array(0), revision } }),
      ),
    )
  const salvage = await withLoss('history', (at) => at === 1)
  expect([await salvage.losesOnlyHistory(reading(2)), await salvage.losesOnlyHistory(reading(machine.revision))]).toEqual([false, true])
  expect(await (await withLoss('history', () => false)).losesOnlyHistory(log())).toBe(false)
})

it.each(['current', 'leases', 'leaseKeys', 'leaseDeadlines', 'sessions', 'meta'] as const)(
  'rebuilds a working state after a loss in %s',
  async (table) => {
    const salvage = await withLoss(table, (at) => at === 0 || table === 'meta')
    expect([salvage.losses[0]?.table, await salvage.losesOnlyHistory(log())]).toEqual([table, false])
    const saved = new DrivenMachine()
    await saved.restore((await salvage.rebuild(persistent())).snapshot())
    expect([saved.revision, saved.text('a'), saved.text('b')]).toEqual([machine.revision, table === 'current' ? null : 'leased', 'leased'])
    expect(KEYS.map((key) => saved.text(key))).toEqual(KEYS.map((key) => machine.text(key)))
    saved.nowMs = table === 'leases' ? 3_600_001 : 5001
    saved.run({ type: 'advance' })
    expect([saved.text('b'), saved.keys]).toEqual([null, machine.keys - 2])
  },
)
