import type { Configuration, LogIndex, MemberId } from '@balsa/raft'
import { decodeConfiguration, type Effects, encodeConfiguration, EntryType, type Input, type RaftCore } from '@balsa/raft/internal'
import type { Observer } from '../world/observer.js'
import type { Life, SimMember } from '../world/sim-member.js'
import type { Ledger } from './ledger.js'
import { violate } from './violate.js'

/** A configuration entry that some member has written. */
interface Change {
  readonly index: number
  readonly term: number
  readonly bytes: Uint8Array
}

/** A fact about a member that was committed in term `committedIn`. Every leader of that term or a later one knows it. */
type Known<Fact> = Fact & { readonly committedIn: number }

/**
 * Checks the rules for configuration changes (thesis, section 4.1, and the single-server bug of 2015):
 * - A leader appends a change only after the previous change and an entry of its own term are committed.
 * - A member uses the newest configuration in its log or snapshot, and a snapshot carries the configuration at its index.
 * Expected values come from the record of all writes, not from the member under test.
 */
export class ConfigurationRules implements Observer {
  readonly name = 'configuration-rules'
  readonly #ledger: Ledger
  readonly #changes: Change[] = []
  readonly #initial = new Map<Configuration, Uint8Array>()
  /** Whether each member of a committed configuration is a witness. */
  readonly #kinds = new Map<MemberId, Known<{ readonly isWitness: boolean }>>()
  readonly #removed = new Map<MemberId, Known<object>>()
  #settledUpTo = 0

  constructor(ledger: Ledger) {
    this.#ledger = ledger
  }

  started(life: Life, core: RaftCore): void {
    this.#follows(life, core)
  }

  stepped(life: Life, core: RaftCore, input: Exclude<Input, { type: 'message' }>): void {
    if (input.type !== 'snapshotTaken') return
    const { index, configuration } = input.meta
    if (this.#isRight(life.member, core, index, configuration)) return
    violate(life.member.world, this.name, `the snapshot of member ${life.member.id} at ${index} has a different configuration from its log`)
  }

  effects(life: Life, core: RaftCore, { persist, events, restore }: Effects): void {
    let changed = restore !== null
    for (const event of events) {
      if (event.type === 'configuration') life.member.world.coverage.hit('configuration adopted')
      if (event.type === 'configuration' || event.type === 'truncated') changed = true
    }
    for (const entry of persist?.entries ?? []) {
      if (entry.type !== EntryType.configuration) continue
      changed = true
      const bytes = encodeConfiguration(decodeConfiguration(entry.payload))
      if (core.role === 'leader' && entry.term === core.term) {
        this.#mayChange(life, core, entry.index)
        this.#mayFollow(life, core, entry.index, decodeConfiguration(entry.payload))
      }
      if (!this.#changes.some(({ index, term }) => index === entry.index && term === entry.term))
        this.#changes.push({ index: entry.index, term: entry.term, bytes })
    }
    if (changed) this.#follows(life, core)
  }

  #mayChange({ member: { world, id } }: Life, core: RaftCore, index: number): void {
    if (core.termAt(core.commitIndex) !== core.term)
      violate(world, this.name, `leader ${id} changes the configuration at ${index} before an entry of its term ${core.term} is committed`)
    const open = this.#changes.find(
      (change) => change.index > core.commitIndex && change.index < index && core.termAt(change.index as LogIndex) === change.term,
    )
    if (open !== undefined)
      violate(world, this.name, `leader ${id} changes the configuration at ${index}, the change at ${open.index} is not committed`)
  }

  #follows({ member }: Life, core: RaftCore): void {
    const { world, id } = member
    if (this.#isRight(member, core, core.lastIndex, core.configuration)) return
    violate(world, this.name, `member ${id} does not follow the newest configuration of its log, which ends at ${core.lastIndex}`)
  }

  #isRight(member: SimMember, core: RaftCore, index: number, configuration: Configuration): boolean {
    const bytes = encodeConfiguration(configuration)
    if (equal(bytes, this.#expectedConfiguration(member, core, index))) return true
    // A member whose log was reset may use any committed configuration until its new log holds a change.
    // So may a member that holds a snapshot of such a log.
    const { world } = member
    const sources = core.snapshotMeta === null ? [member] : world.members
    if (sources.every(({ repair }) => repair.generation === 0) || this.#newest(core, index) !== null) return false
    const committed = this.#changes.filter((change) => this.#ledger.committed[change.index] === change.term)
    // It may also start empty, like a member that joins, if the leader has a change to send it.
    if (configuration.members.length === 0) return core.snapshotMeta === null && committed.length > 0
    return equal(bytes, this.#initialOf(world.founding)) || committed.some((change) => equal(change.bytes, bytes))
  }

  #initialOf(configuration: Configuration): Uint8Array {
    return this.#initial.getOrInsertComputed(configuration, () => encodeConfiguration(configuration))
  }

  /**
   * Checks that consecutive configurations have overlapping quorums, that no removed member returns, and that no member changes to or from
   * a witness (thesis, section 4.1; paper, section 6).
   */
  #mayFollow({ member }: Life, core: RaftCore, index: number, next: Configuration): void {
    this.#settle()
    const { world, id } = member
    const active = decodeConfiguration(this.#expectedConfiguration(member, core, index - 1))
    const meets =
      active.votersOutgoing.length > 0
        ? next.votersOutgoing.length === 0 && sameIds(next.voters, active.voters)
        : sameIds(next.votersOutgoing.length > 0 ? next.votersOutgoing : next.voters, active.voters)
    if (!meets)
      violate(world, this.name, `leader ${id} changes the configuration at ${index}: voters ${active.voters} become ${next.voters} at once`)
    // Check the leader only against removals and witness roles that were committed in its term or earlier. A deposed leader may not know of
    // later ones, and that is harmless because its new entries can never commit.
    const knows = <Fact>(known: Known<Fact> | undefined): known is Known<Fact> => known !== undefined && known.committedIn <= core.term
    for (const { id: each } of next.members) {
      if (knows(this.#removed.get(each))) violate(world, this.name, `leader ${id} admits member ${each} at ${index}, which was removed`)
      const kind = this.#kinds.get(each)
      if (knows(kind) && kind.isWitness !== next.witnesses.includes(each))
        violate(world, this.name, `leader ${id} turns member ${each} from or into a witness at ${index}`)
    }
  }

  /** Records the configurations committed since the last call. */
  #settle(): void {
    const { committed, committedIn, committedIndex } = this.#ledger
    for (const { index, term, bytes } of this.#changes) {
      if (index <= this.#settledUpTo || committed[index] !== term) continue
      const { members, witnesses, removed } = decodeConfiguration(bytes)
      const known = { committedIn: committedIn[index] ?? term }
      for (const { id } of members) if (!this.#kinds.has(id)) this.#kinds.set(id, { ...known, isWitness: witnesses.includes(id) })
      for (const id of removed) if (!this.#removed.has(id)) this.#removed.set(id, known)
    }
    this.#settledUpTo = committedIndex
  }

  /** Returns the latest committed configuration, and all later ones in any log. */
  possible(founding: Configuration): Configuration[] {
    const { committed, committedIndex } = this.#ledger
    let newest: Change | null = null
    const open: Change[] = []
    for (const change of this.#changes) {
      if (change.index > committedIndex) open.push(change)
      else if (committed[change.index] === change.term && change.index > (newest?.index ?? 0)) newest = change
    }
    return [newest === null ? founding : decodeConfiguration(newest.bytes), ...open.map(({ bytes }) => decodeConfiguration(bytes))]
  }

  /** Returns the newest change up to `index` in this member's log. Compacted entries are taken from the committed log. */
  #newest(core: RaftCore, index: number): Change | null {
    let newest: Change | null = null
    for (const change of this.#changes) {
      if (change.index > index || (newest !== null && change.index < newest.index)) continue
      const term = change.index < core.firstIndex ? this.#ledger.committed[change.index] : core.termAt(change.index as LogIndex)
      if (term === change.term) newest = change
    }
    return newest
  }

  #expectedConfiguration(member: SimMember, core: RaftCore, index: number): Uint8Array {
    const newest = this.#newest(core, index)
    if (newest !== null) return newest.bytes
    // A member that joined later starts with an empty configuration. It knows the bootstrap configuration only if its snapshot carries one.
    const ofSnapshot = core.snapshotMeta?.configuration.members.length ?? 0
    return this.#initialOf(ofSnapshot > 0 ? member.world.founding : member.initialConfiguration)
  }
}

const equal = (a: Uint8Array, b: Uint8Array): boolean => a.length === b.length && a.every((byte, at) => byte === b[at])

const sameIds = (a: readonly MemberId[], b: readonly MemberId[]): boolean => a.length === b.length && a.every((id) => b.includes(id))
