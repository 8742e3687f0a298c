/** The facts about a member's state that the checks need. */
import { decodeConfiguration } from '../../packages/raft/src/base/configuration-codec.js'
import { asIndex, type Configuration, type Entry, EntryType } from '../../packages/raft/src/base/types.js'
import type { StoredLog } from '../../packages/raft/src/testing/core/test-disk.test-support.js'
import type { Member } from './member.js'

/** What is known of an entry. Of a compacted one, only the snapshot's last entry still has a term, and none has a content. */
export interface KnownEntry {
  readonly term: number | null
  readonly content: string | null
}

export interface Summary {
  readonly id: number
  readonly isLeader: boolean
  /** False for a member that has lost its log and has not rejoined yet. */
  readonly isRunning: boolean
  readonly mayCampaign: boolean
  readonly holdsData: boolean
  readonly term: number
  readonly durableTerm: number
  /** The member votes only for logs that reach this term. */
  readonly voteFloor: number
  readonly commitIndex: number
  /** The entries from index 1 on. */
  readonly log: readonly KnownEntry[]
  readonly durableLog: readonly KnownEntry[]
  /** The durable snapshot covers the entries up to this index. */
  readonly durableSnapshotIndex: number
  readonly configuration: Configuration
  /** The newest configuration in the log and snapshot as they were given to the disk. */
  readonly loggedConfiguration: Configuration
}

/** A witness's stripped entry stands for its command. */
const contentOf = ({ type, payload }: Entry): string => {
  if (type === EntryType.noop) return 'no-op'
  return type === EntryType.configuration ? `configuration ${payload.join('.')}` : 'command'
}

function knownEntries(firstIndex: number, previousTerm: number | null, entries: readonly Entry[]): KnownEntry[] {
  const compacted = Array.from({ length: firstIndex - 1 }, (_, at) => ({
    term: at === firstIndex - 2 ? previousTerm : null,
    content: null,
  }))
  return [...compacted, ...entries.map((entry) => ({ term: entry.term, content: contentOf(entry) }))]
}

const stored = ({ firstIndex, previousTerm, entries }: StoredLog): KnownEntry[] => knownEntries(firstIndex, previousTerm, entries)

export function summaryOf(member: Member): Summary {
  const { id, core, disk } = member.driven
  const newest = disk.view.entries.findLast(({ type }) => type === EntryType.configuration)
  const loggedConfiguration = newest === undefined ? (core?.snapshotMeta?.configuration ?? disk.base) : decodeConfiguration(newest.payload)
  const durable = {
    id,
    durableTerm: disk.hardState.term,
    voteFloor: disk.voteFloor ?? 0,
    durableLog: stored(disk.log),
    durableSnapshotIndex: disk.snapshot?.index ?? 0,
    loggedConfiguration,
  }
  if (core === null) {
    const down = { isLeader: false, isRunning: false, mayCampaign: false, holdsData: false, term: 0, commitIndex: 0 }
    return { ...durable, ...down, log: [], configuration: loggedConfiguration }
  }
  const { firstIndex, lastIndex } = core
  const entries = lastIndex < firstIndex ? [] : (core.entries(firstIndex, lastIndex, Infinity) ?? [])
  return {
    ...durable,
    isLeader: core.role === 'leader',
    isRunning: true,
    mayCampaign: member.state.promotable,
    holdsData: member.state.holdsData,
    term: core.term,
    commitIndex: core.commitIndex,
    log: knownEntries(firstIndex, core.termAt(asIndex(firstIndex - 1)), entries),
    configuration: core.configuration,
  }
}

/** Whether what is known of two entries agrees. */
export const mayBeSame = (a: KnownEntry, b: KnownEntry): boolean =>
  (a.term === null || b.term === null || a.term === b.term) && (a.content === null || b.content === null || a.content === b.content)
