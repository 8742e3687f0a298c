/**
 * A migration's progress record, stored in the target. Every transaction that copies data also updates the record, on the condition that it
 * is unchanged. So an interrupted migration can resume, a transaction can be retried safely, and two migrations never mix.
 */
import { keyFromString, keyToString } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'

/** The key of the progress record. It exists until the migration finishes, and is never copied. */
export const PROGRESS_KEY: Uint8Array = keyFromString('__balsa_migration__')

export interface ProgressRecord {
  /** Cluster id of the source, in hexadecimal. */
  readonly source: string
  /** The migrated key prefix, in hexadecimal. */
  readonly prefix: string
  /** The target is up to date with this source revision. */
  readonly revision: number
  /** A random id for each run of the migration. Together with `step`, the transaction number, it makes every record unique. */
  readonly run: number
  readonly step: number
}

export const encodeProgress = ({ source, prefix, revision, run, step }: ProgressRecord): Uint8Array =>
  keyFromString(JSON.stringify({ source, prefix, revision, run, step }))

/** Throws INVALID if the bytes are not a progress record. */
export function decodeProgress(bytes: Uint8Array): ProgressRecord {
  try {
    const { source, prefix, revision, run, step } = JSON.parse(keyToString(bytes)) as Partial<ProgressRecord>
    if (typeof source === 'string' && typeof prefix === 'string' && isCount(revision) && isCount(run) && isCount(step))
      return { source, prefix, revision, run, step }
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
  }
  throw new BalsaError('INVALID', `the key ${keyToString(PROGRESS_KEY)} of the target is not a migration progress record`, {
    hint: 'Delete or rename that key, then run the command again.',
  })
}

const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0
