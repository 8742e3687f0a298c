/**
 * Builds a consistent state from the readable parts of corrupted tables.
 *
 *     lost                        consequence
 *     history                     the history is compacted past the loss
 *     past, chains                the whole history is compacted
 *     current                     those keys are absent, and the whole history is compacted
 *     leases                      a lost lease that has keys is granted again for an hour
 *     leaseKeys, leaseDeadlines   none: they are rebuilt
 *     sessions, answers           those sessions and results are dropped
 *     meta                        the counters are computed again; users and roles may be gone
 */
import { type AppliedCommand, BalsaError } from '@balsa/raft'
import { RULE_VERSIONS } from '@balsa/raft/internal'
import { allOf } from '../backend/all-of.js'
import { type Backend, type Table, type TableEntry, TABLES, type WriteBatch } from '../backend/backend.js'
import { type ByteString, keyToString } from '../backend/byte-string.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { KvStateMachine } from '../machine/kv-state-machine.js'
import { loadMachine, recordedClusterVersion, saveMachine } from '../machine/machine-tables.js'
import { SessionTable } from '../machine/sessions.js'
import { AUTH_KEY } from '../model/auth-codec.js'
import { StateHash } from '../model/state-hash.js'
import { decodeOrStop } from '../model/command.js'
import { readCluster, writeCluster } from '../mvcc/cluster-state.js'
import { readCounters, writeCounters } from '../mvcc/counters.js'
import { decodeLease, leaseOf, setLease } from '../mvcc/leases.js'
import { decodeHead } from '../mvcc/record.js'
import { leaseAt, leaseKey, placeOf, revisionOf, u64At, versionOf } from '../mvcc/table-keys.js'
import { canWrite, type Txn } from '../model/txn.js'
import type { DamagedTables, LostRange } from './damaged-tables.js'
import { LastRevision } from './last-revision.js'

type Pause = () => Promise<void> | null

const HISTORY_TABLES: readonly Table[] = ['history', 'past', 'chains']
const LEASE_INDEXES: readonly Table[] = ['leaseKeys', 'leaseDeadlines']
/** Old versions are found through these tables, so a loss in any of them makes the whole history unusable. */
const HISTORY_NEEDS: readonly Table[] = ['current', 'past', 'chains', 'meta']
const REGRANTED_TTL_MS = 3_600_000
const PAGE_ENTRIES = 64

export class Salvage {
  readonly losses: (LostRange & { readonly table: Table })[] = []
  readonly #source: DamagedTables
  readonly #pause: Pause
  readonly #meta = new MemoryBackend()
  readonly #last = new LastRevision()
  readonly #sessions = new Set<number>()
  readonly #live = { keys: 0, dataBytes: 0 }
  /** The key of the first history block to keep, which follows the last lost block. '' if none is lost, and null if none can be kept. */
  #historyFrom: ByteString | null = ''

  private constructor(source: DamagedTables, pause: Pause) {
    this.#source = source
    this.#pause = pause
  }

  /** Scans all tables once, and records what is lost. `pause` is called after each entry. */
  static async survey(source: DamagedTables, pause: Pause = () => null): Promise<Salvage> {
    const salvage = new Salvage(source, pause)
    for (const table of TABLES) {
      for (const entry of source.scan(table)) {
        if ('lost' in entry) salvage.#recordLoss(table, entry.lost)
        else salvage.#inspect(table, entry)
        await pause()
      }
    }
    const isUsable = !salvage.losses.some(({ table }) => HISTORY_NEEDS.includes(table)) && salvage.#firstWholeRevision <= salvage.#revision
    if (!isUsable) salvage.#historyFrom = null
    return salvage
  }

  #recordLoss(table: Table, { from, to, keys }: LostRange): void {
    this.losses.push({ table, from, to, keys })
    if (table === 'history') this.#historyFrom = null
  }

  #inspect(table: Table, entry: TableEntry): void {
    const { key, value } = entry
    this.#last.see(table, entry)
    if (table === 'history') this.#historyFrom ??= key
    if (table === 'sessions') this.#sessions.add(u64At(key, 0))
    if (table === 'meta') this.#meta.write(0, (batch) => batch.put(table, key, value))
    if (table !== 'current') return
    this.#live.keys += 1
    this.#live.dataBytes += key.length + decodeHead(value).valueBytes
  }

  get appliedIndex(): number {
    return this.#source.appliedIndex
  }

  /** Whether the record of users and roles, if there was one, is lost. The result then has authentication disabled. */
  get mayHaveLostUsers(): boolean {
    const covers = ({ from, to }: LostRange): boolean => from <= AUTH_KEY && (to === null || AUTH_KEY < to)
    return this.#meta.get('meta', AUTH_KEY) === undefined && this.losses.some((loss) => loss.table === 'meta' && covers(loss))
  }

  /** Revisions below this cannot be read in the result. */
  get compactedRevision(): number {
    return Math.max(readCounters(this.#meta).compactedRevision, this.#firstWholeRevision)
  }

  get #revision(): number {
    return Math.max(readCounters(this.#meta).revision, this.#last.revision)
  }

  get #firstWholeRevision(): number {
    const from = this.#historyFrom
    if (from === null) return this.#revision
    return from === '' ? 0 : revisionOf(from) + Number(placeOf(from) > 0)
  }

  /**
   * Whether the tables are damaged, but `copyTo` would lose only old revisions. `tail` is the log after the applied index. The result is
   * false if a write in it reads a lost revision, because that write may have been acknowledged but would be refused on replay.
   */
  async losesOnlyHistory(tail: AsyncIterable<AppliedCommand>): Promise<boolean> {
    if (this.losses.length === 0 || !this.losses.every(({ table }) => HISTORY_TABLES.includes(table))) return false
    const [from, to] = [Math.max(1, readCounters(this.#meta).compactedRevision), this.compactedRevision]
    const readsDropped = ({ success, failure }: Txn): boolean =>
      [...success, ...failure].some((operation) => {
        if (operation.type === 'txn') return readsDropped(operation.txn)
        return operation.type === 'range' && operation.request.revision >= from && operation.request.revision < to
      })
    for await (const entry of tail) {
      const command = decodeOrStop(entry)
      if (command?.type === 'txn' && canWrite(command.txn) && readsDropped(command.txn)) return false
    }
    return true
  }

  /** Atomically replaces the contents of `backend`. @throws CORRUPT if more is unreadable than during the survey. */
  async copyTo(backend: Backend, without: readonly Table[] = []): Promise<void> {
    const replacement = backend.replace()
    let historyBytes = 0
    try {
      for (const table of TABLES.filter((each) => !without.includes(each))) {
        for (const { key, value } of table === 'meta' ? this.#metaEntries(historyBytes) : this.#keptEntries(table)) {
          if (table === 'history') historyBytes += key.length + value.length
          replacement.put(table, key, value)
          await replacement.ready()
          await this.#pause()
        }
      }
      await replacement.commit(this.appliedIndex)
    } finally {
      await replacement.abort()
    }
  }

  /** Builds a state machine in the empty backend `scratch`, after any kind of loss. */
  async rebuild(scratch: Backend): Promise<KvStateMachine> {
    await this.copyTo(scratch, LEASE_INDEXES)
    const { timeMs } = loadMachine(scratch).sessions
    const write = (run: (batch: WriteBatch) => unknown): Promise<void> | null => {
      scratch.write(this.appliedIndex, run)
      return scratch.ready()
    }
    for (const { key, value } of allOf(scratch, 'leases', PAGE_ENTRIES)) {
      await write((batch) => setLease(batch, decodeLease(leaseAt(key, 0), value)))
    }
    for (const { key, value } of allOf(scratch, 'current', PAGE_ENTRIES)) {
      const { lease } = decodeHead(value)
      if (lease === 0n) continue
      const regranted = { id: lease, ttlMs: REGRANTED_TTL_MS, deadlineMs: timeMs + REGRANTED_TTL_MS }
      if (leaseOf(scratch, lease) === undefined) await write((batch) => setLease(batch, regranted))
      await write((batch) => batch.put('leaseKeys', leaseKey(lease) + key, new Uint8Array(0)))
    }
    return new KvStateMachine({ backend: scratch })
  }

  *#keptEntries(table: Table): Generator<TableEntry, void> {
    if (this.#historyFrom === null && HISTORY_TABLES.includes(table)) return yield* table === 'history' ? this.#last.blocks() : []
    const known = new Map(this.losses.filter((loss) => loss.table === table).map(({ from, keys }) => [from, keys]))
    for (const entry of this.#source.scan(table)) {
      if (!('lost' in entry)) yield* this.#keeps(table, entry) ? [entry] : []
      else if (known.get(entry.lost.from) !== entry.lost.keys)
        throw new BalsaError('CORRUPT', `more of the table "${table}" became unreadable during the salvage`)
    }
  }

  #keeps(table: Table, { key, value }: TableEntry): boolean {
    if (table === 'history') return key >= (this.#historyFrom ?? '')
    if (table === 'past') return versionOf(key).revision >= this.#firstWholeRevision
    if (table === 'chains') return revisionOf(keyToString(value)) >= this.#firstWholeRevision
    return table !== 'answers' || this.#sessions.has(u64At(key, 0))
  }

  #metaEntries(historyBytes: number): Iterable<TableEntry> {
    const { appliedIndex, compactedRevision } = this
    const counters = { ...readCounters(this.#meta), ...this.#live, revision: this.#revision, compactedRevision, historyBytes }
    const meta = new MemoryBackend()
    meta.write(0, (batch) => {
      for (const { key, value } of allOf(this.#meta, 'meta', PAGE_ENTRIES)) batch.put('meta', key, value)
      writeCounters(batch, { ...counters, sweepFrom: compactedRevision > 0 ? '' : null })
      if (!this.losses.some(({ table }) => table === 'meta')) return
      const cluster = readCluster(batch)
      const version = Math.max(RULE_VERSIONS.epochs, cluster.version, recordedClusterVersion(batch))
      writeCluster(batch, { ...cluster, version })
      if (recordedClusterVersion(batch) !== version)
        saveMachine(batch, { clusterVersion: version, appliedIndex, stateHash: new StateHash(), sessions: new SessionTable() })
    })
    return allOf(meta, 'meta', PAGE_ENTRIES)
  }
}
