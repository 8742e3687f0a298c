import type { Configuration, Entry, HardState, LogIndex, MemberId, SnapshotMeta, Term } from '../../base/types.js'
import { asIndex, asTerm, EntryType, foundingConfiguration, ZERO_INDEX, ZERO_TERM } from '../../base/types.js'
import { decodeConfiguration } from '../../base/configuration-codec.js'
import type { PersistEffect, RecoveredState } from '../../core/effects.js'

export const emptyConfiguration: Configuration = foundingConfiguration([])

/** One step of a write. A crash keeps a prefix of these steps, as a log of checksummed records does. */
type WriteStep =
  /** Renames the received file to its final name. */
  | { readonly kind: 'renameSnapshot'; readonly meta: SnapshotMeta }
  /** Writes the record which says that the log starts after the snapshot. */
  | { readonly kind: 'baseRecord'; readonly meta: SnapshotMeta }
  | { readonly kind: 'hardState'; readonly hardState: HardState }
  | { readonly kind: 'entry'; readonly entry: Entry }
  | { readonly kind: 'compact'; readonly below: LogIndex }

const stepsOf = (effect: PersistEffect): readonly WriteStep[] => {
  const steps: WriteStep[] = []
  if (effect.installSnapshot !== null) {
    steps.push({ kind: 'renameSnapshot', meta: effect.installSnapshot }, { kind: 'baseRecord', meta: effect.installSnapshot })
  }
  if (effect.hardState !== null) steps.push({ kind: 'hardState', hardState: effect.hardState })
  for (const entry of effect.entries) steps.push({ kind: 'entry', entry })
  if (effect.compactBelow !== null) steps.push({ kind: 'compact', below: effect.compactBelow })
  return steps
}

/** The stored entries, from `firstIndex` on. */
export class StoredLog {
  firstIndex = 1
  previousTerm: Term = ZERO_TERM
  entries: Entry[] = []

  get lastIndex(): number {
    return this.firstIndex + this.entries.length - 1
  }

  at(index: number): Entry | undefined {
    return this.entries[index - this.firstIndex]
  }

  termAt(index: number): Term | null {
    return index === this.firstIndex - 1 ? this.previousTerm : (this.at(index)?.term ?? null)
  }

  put(entry: Entry): void {
    if (entry.index < this.firstIndex || entry.index > this.lastIndex + 1) throw new Error(`entry ${entry.index} does not connect`)
    this.entries.length = entry.index - this.firstIndex
    this.entries.push(entry)
  }

  compactBelow(index: number): void {
    if (index <= this.firstIndex) return
    this.previousTerm = this.termAt(index - 1) ?? this.previousTerm
    this.entries.splice(0, index - this.firstIndex)
    this.firstIndex = index
  }

  startBehind(meta: SnapshotMeta): void {
    this.firstIndex = meta.index + 1
    this.previousTerm = meta.term
    this.entries = []
  }

  clone(): StoredLog {
    const copy = new StoredLog()
    copy.firstIndex = this.firstIndex
    copy.previousTerm = this.previousTerm
    copy.entries = [...this.entries]
    return copy
  }
}

/** A fake storage that separates durable data from pending writes. */
export class TestDisk {
  readonly base: Configuration
  hardState: HardState = { term: ZERO_TERM, votedFor: null }
  snapshot: SnapshotMeta | null = null
  /** The snapshot's contents, and a snapshot that is being received. Only tests of the replica use them. */
  chunks: readonly Uint8Array[] = []
  partial: { readonly meta: SnapshotMeta; bytes: Uint8Array } | null = null
  /** The durable log. */
  log = new StoredLog()
  /** The log including pending writes, as a read returns it. */
  view = new StoredLog()
  pending: PersistEffect[] = []
  /** The term in which the log was reset, if it was. */
  voteFloor: Term | null = null

  constructor(base: Configuration) {
    this.base = base
  }

  get entries(): readonly Entry[] {
    return this.log.entries
  }

  get firstIndex(): number {
    return this.log.firstIndex
  }

  get lastIndex(): number {
    return Math.max(this.log.lastIndex, this.snapshot?.index ?? 0)
  }

  issue(effect: PersistEffect): void {
    this.pending.push(effect)
    for (const step of stepsOf(effect)) applyToLog(this.view, step)
  }

  /** Completes the oldest pending write; returns its sequence. */
  complete(): number | null {
    const effect = this.pending.shift()
    if (effect === undefined) return null
    for (const step of stepsOf(effect)) this.#apply(step)
    return effect.sequence
  }

  /** Simulates a power loss that only the first `steps` steps of the pending writes survive. */
  crash(steps = 0): void {
    const all = this.pending.flatMap(stepsOf)
    for (const step of all.slice(0, steps)) this.#apply(step)
    this.pending = []
    this.#discardDisagreeingLog()
    this.view = this.log.clone()
  }

  /** Replaces everything by an empty log, as `resetLog` in repair/rebuild.ts does. */
  reset(term: Term, leader: MemberId): void {
    this.hardState = { term, votedFor: leader }
    this.voteFloor = term
    this.snapshot = null
    this.log = new StoredLog()
    this.crash()
  }

  get pendingSteps(): number {
    return this.pending.reduce((sum, effect) => sum + stepsOf(effect).length, 0)
  }

  /** Stores a local snapshot, independently of pending log writes. */
  writeSnapshot(meta: SnapshotMeta, chunks: readonly Uint8Array[] = [], replace = false): void {
    if (this.snapshot !== null && meta.index + Number(replace) <= this.snapshot.index) return
    this.snapshot = meta
    this.chunks = chunks
  }

  /** Stores entries durably at once. */
  append(entries: readonly Entry[]): void {
    for (const entry of entries) for (const log of [this.log, this.view]) log.put(entry)
  }

  /** Whether the entry is durable, in the log or in the snapshot. */
  holds(index: number, term: number): boolean {
    return index <= (this.snapshot?.index ?? 0) || this.log.termAt(index) === term
  }

  #apply(step: WriteStep): void {
    if (step.kind === 'renameSnapshot') this.writeSnapshot(step.meta)
    else if (step.kind === 'hardState') this.hardState = step.hardState
    else applyToLog(this.log, step)
  }

  /** Discards the log if it lacks the snapshot's last entry, because it is then older than the snapshot or conflicts with it. */
  #discardDisagreeingLog(): void {
    const { snapshot } = this
    if (snapshot !== null && this.log.firstIndex <= snapshot.index && this.log.termAt(snapshot.index) !== snapshot.term) {
      this.log.startBehind(snapshot)
    }
  }

  recover(): RecoveredState {
    this.crash()
    const { log } = this
    const termRuns: { term: Term; firstIndex: LogIndex }[] = []
    for (const entry of log.entries) {
      if (termRuns[termRuns.length - 1]?.term !== entry.term) termRuns.push({ term: entry.term, firstIndex: entry.index })
    }
    const configurations = log.entries
      .filter((entry) => entry.type === EntryType.configuration)
      .map((entry) => ({ index: entry.index, configuration: decodeConfiguration(entry.payload) }))
    return {
      hardState: this.hardState,
      snapshot: this.snapshot,
      firstIndex: asIndex(log.firstIndex),
      lastIndex: asIndex(log.lastIndex),
      previousTerm: asTerm(log.previousTerm),
      termRuns,
      configurations,
      baseConfiguration: this.snapshot?.configuration ?? this.base,
      timeMs: Math.max(this.snapshot?.timeMs ?? 0, ...log.entries.map((entry) => entry.timeMs)),
      strippedFrom: log.entries.find(({ type }) => type === EntryType.stripped)?.index ?? null,
      tail: log.entries.slice(),
      ...(this.voteFloor === null ? {} : { voteFloor: this.voteFloor }),
    }
  }
}

function applyToLog(log: StoredLog, step: WriteStep): void {
  if (step.kind === 'baseRecord') log.startBehind(step.meta)
  else if (step.kind === 'entry') log.put(step.entry)
  else if (step.kind === 'compact') log.compactBelow(step.below)
}

/** Returns the state of a new member, which has only a configuration. */
export const emptyState = (configuration: Configuration): RecoveredState => ({
  hardState: { term: ZERO_TERM, votedFor: null },
  snapshot: null,
  firstIndex: asIndex(1),
  lastIndex: ZERO_INDEX,
  previousTerm: ZERO_TERM,
  termRuns: [],
  configurations: [],
  baseConfiguration: configuration,
  timeMs: 0,
  tail: [],
})
