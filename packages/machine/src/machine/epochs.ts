import type { AppliedCommand } from '@balsa/raft'
import { hasRule } from '@balsa/raft/internal'
import type { Command } from '../model/command.js'
import type { StateHash } from '../model/state-hash.js'
import type { StoreWrites } from '../mvcc/mvcc-store.js'

/**
 * Starts a new epoch on an epoch command or a new term. Call it before expiring leases, so that a new leader's revisions all fall in its
 * own epoch. A leader that is replaying its log sends its epoch command late; until then, an epoch id derived from the log is used.
 */
export function enterEpoch(writes: StoreWrites, entry: AppliedCommand, command: Command | null, stateHash: StateHash): void {
  if (command?.type === 'epoch') return writes.beginEpoch(command, entry.term, entry.timeMs)
  const { version, epochs, maxHistoryBytes } = writes.cluster
  if (!hasRule(version, 'epochs') || epochs[epochs.length - 1]?.term === entry.term) return
  const hash = stateHash.clone()
  hash.bytes(entry.command)
  hash.number(entry.timeMs)
  writes.beginEpoch({ clusterVersion: version, id: hash.id, maxHistoryBytes, restarted: false }, entry.term, entry.timeMs)
}
