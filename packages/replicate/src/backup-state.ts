/** Captures the state for a backup. Both functions return null if there is no state yet. */
import { asIndex, BalsaError } from '@balsa/raft'
import { EntryType, RECOVERY } from '@balsa/raft/internal'
import type { MemberContext } from './member-context.js'

export interface Backup {
  readonly index: number
  readonly state: AsyncIterable<Uint8Array>
  /** The number of entries in this member's log after `index`, which the backup does not include. */
  readonly omittedEntries: number
}

export function backUpApplied({ replica, machine }: MemberContext): Backup | null {
  const { appliedIndex, lastIndex } = replica.status()
  if (machine().data.state === null) return null
  return { index: appliedIndex, state: machine().backup(), omittedEntries: lastIndex - appliedIndex }
}

/** Applies the rest of the log to a copy of the state, and backs up that copy. Throws UNAVAILABLE if the log is truncated meanwhile. */
export async function backUpWholeLog({ replica, machine }: MemberContext): Promise<Backup | null> {
  const { appliedIndex, lastIndex } = replica.status()
  let isTruncated = false
  const subscription = replica.on('truncated', () => (isTruncated = true))
  try {
    const copy = await machine().fork()
    for (let next = appliedIndex + 1; next <= lastIndex;) {
      const entries = await replica[RECOVERY].readLog(asIndex(next), lastIndex)
      if (entries.length === 0 || isTruncated) throw new BalsaError('UNAVAILABLE', 'backup: the log has changed', { hint: 'Try again.' })
      const commands = entries.filter(({ type }) => type === EntryType.command)
      await copy.apply(commands.map(({ index, term, timeMs, payload }) => ({ index, term, timeMs, command: payload })))
      next += entries.length
    }
    return copy.data.state === null ? null : { index: lastIndex, state: copy.backup(), omittedEntries: 0 }
  } finally {
    subscription[Symbol.dispose]()
  }
}
