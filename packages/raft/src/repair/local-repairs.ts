/** The repair methods that need no peer, in the order in which they are tried. Only the last one loses anything. */
import { BalsaError } from '../base/errors.js'
import { surveyStore } from '../log/survey.js'
import type { Clock } from '../ports/clock.js'
import { LASTING_MS } from '../ports/passing-errors.js'
import type { DurableState } from '../ports/state-machine.js'
import { isDamage, type MemberFiles, nullIfDamaged } from './files.js'
import { type DamagedBatch, patchBatch } from './patch.js'
import { type RebuildOptions, rebuildState } from './rebuild.js'
import { trimLog } from './trim.js'

/** What a state machine with files of its own adds to the repairs. */
export interface StateRepairs {
  /** Opens the state machine's own files for the duration of `use`. If omitted, a trim relies on the snapshot alone. */
  readonly withState?: <Result>(use: (state: DurableState | null) => Promise<Result>) => Promise<Result>
  /** Rolls a single node's closed state back to an intact checkpoint from which the log can be replayed. Returns whether it did. */
  readonly rewindState?: () => Promise<boolean>
  /** Drops damaged history from the closed state of a single node, and returns whether the rest is intact. */
  readonly dropDamagedHistory?: () => Promise<boolean>
  /** Reads the whole closed state, and returns its applied index or null if there is none. Throws CORRUPT. */
  readonly verifyState?: () => Promise<number | null>
}

export interface LocalDamage extends StateRepairs, RebuildOptions {
  readonly clock: Clock
  readonly files: MemberFiles
  readonly batch: DamagedBatch | null
  readonly mayRebuild: boolean
  pause(): Promise<void>
}

interface LocalRepair {
  readonly method: 'patch' | 'rebuild' | 'trim' | 'reopen' | 'rewind' | 'compact'
  readonly isForSingleNode?: true
  /** Returns whether it has repaired the damage. */
  run(damage: LocalDamage): Promise<boolean> | false | undefined
}

export const LOCAL_REPAIRS: readonly LocalRepair[] = [
  { method: 'patch', run: ({ files, batch }) => batch !== null && patchBatch(files, batch, []) },
  { method: 'rebuild', run: (damage) => damage.mayRebuild && rebuildState(damage.files, damage) },
  { method: 'trim', isForSingleNode: true, run: trim },
  { method: 'reopen', isForSingleNode: true, run: isIntactAtRest },
  { method: 'rewind', isForSingleNode: true, run: ({ rewindState }) => rewindState?.() },
  { method: 'compact', isForSingleNode: true, run: ({ dropDamagedHistory }) => dropDamagedHistory?.() },
]

async function trim(damage: LocalDamage): Promise<boolean> {
  const run = (state: DurableState | null): Promise<boolean> => trimLog(damage.files, state, damage)
  return (await damage.withState?.(run).catch(nullIfDamaged)) ?? run(null)
}

const isReadError = (error: unknown): boolean => error instanceof BalsaError && (error.code === 'IO_ERROR' || isReadError(error.cause))

/** Whether the checkpoint and the log are both intact, and the log can be replayed from the checkpoint. */
async function isIntactAtRest(damage: LocalDamage): Promise<boolean> {
  const { clock, files, verifyState } = damage
  for (let untilMs: number | undefined; ; await damage.pause()) {
    try {
      const applied = (await verifyState?.()) ?? null
      if (applied === null) return false
      const { snapshotIndex, lastIndex } = await surveyStore(files)
      return snapshotIndex <= applied && applied <= lastIndex
    } catch (error) {
      if (!isDamage(error)) throw error
      // A wrong checksum is a fact. A failed read must last, because the later methods give up the unreadable bytes.
      untilMs ??= clock.now() + LASTING_MS
      if (!isReadError(error) || clock.now() >= untilMs) return false
    }
  }
}
