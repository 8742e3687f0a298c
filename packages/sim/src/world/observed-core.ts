import type { Configuration, LogIndex, MemberId, Message, Role, SnapshotMeta, Term } from '@balsa/raft'
import {
  type ConsensusCore,
  type Effects,
  type Entry,
  type Health,
  type Survey,
  type Input,
  NO_EFFECTS,
  type PeerProgress,
  type RaftCore,
} from '@balsa/raft/internal'
import type { Before } from './observer.js'
import type { Life } from './sim-member.js'
import type { Rows } from './tables.js'

/** The core's fields whose changes trigger the `moved` hook. */
type CorePosition = {
  -readonly [Key in
    | 'role'
    | 'term'
    | 'leaderId'
    | 'commitIndex'
    | 'appliedIndex'
    | 'firstIndex'
    | 'lastIndex'
    | 'lastTerm'
    | 'snapshotMeta']: RaftCore[Key]
}

const positionOf = ({
  role,
  term,
  leaderId,
  commitIndex,
  appliedIndex,
  firstIndex,
  lastIndex,
  lastTerm,
  snapshotMeta,
}: RaftCore): CorePosition => ({
  role,
  term,
  leaderId,
  commitIndex,
  appliedIndex,
  firstIndex,
  lastIndex,
  lastTerm,
  snapshotMeta,
})

function hasMoved(position: CorePosition, core: RaftCore): boolean {
  if (
    position.role === core.role &&
    position.term === core.term &&
    position.leaderId === core.leaderId &&
    position.commitIndex === core.commitIndex &&
    position.appliedIndex === core.appliedIndex &&
    position.firstIndex === core.firstIndex &&
    position.lastIndex === core.lastIndex &&
    position.lastTerm === core.lastTerm &&
    position.snapshotMeta === core.snapshotMeta
  )
    return false
  position.role = core.role
  position.term = core.term
  position.leaderId = core.leaderId
  position.commitIndex = core.commitIndex
  position.appliedIndex = core.appliedIndex
  position.firstIndex = core.firstIndex
  position.lastIndex = core.lastIndex
  position.lastTerm = core.lastTerm
  position.snapshotMeta = core.snapshotMeta
  return true
}

/** Wraps the production core to notify the world's observers, without changing its behaviour. */
export class ObservedCore implements ConsensusCore {
  readonly inner: RaftCore
  readonly #life: Life
  readonly #before: Before = { role: 'follower', term: 0, commitIndex: 0, lastIndex: 0 }
  readonly #position: CorePosition
  /** The coverage counters for the role in `#before`. */
  #rows: Rows
  #wasForwarding = false

  constructor(inner: RaftCore, life: Life) {
    this.inner = inner
    this.#life = life
    this.#position = positionOf(inner)
    this.#rows = life.member.world.tables.of(this.#before.role)
  }

  step(input: Input, nowMs: number): void {
    const life = this.#life
    const { inner } = this
    if (!life.alive) return
    const { world } = life.member
    const before = this.#before
    if (before.role !== inner.role) {
      before.role = inner.role
      this.#rows = world.tables.of(inner.role)
    }
    before.term = inner.term
    before.lastIndex = inner.lastIndex
    before.commitIndex = inner.commitIndex
    world.scheduler.quietTurn = true
    if (input.type === 'message') this.#hears(input.message)
    else this.#takes(input)
    inner.step(input, nowMs)
    if (inner.role !== before.role || inner.term !== before.term)
      world.trace.add(world.nowMs, inner.id, inner.role, inner.leaderId ?? 0, inner.term, inner.lastIndex)
    const { observers } = world
    if (input.type === 'message') for (const notify of observers.heard) notify(life, inner, input.message, before)
    else for (const notify of observers.stepped) notify(life, inner, input)
    if (hasMoved(this.#position, inner)) for (const notify of observers.moved) notify(life, inner, input, before)
  }

  #takes(input: Exclude<Input, { type: 'message' }>): void {
    const { type } = input
    const { world } = this.#life.member
    this.#rows.inputs.add(type)
    if (type !== 'applied' && type !== 'tick')
      world.trace.add(world.nowMs, this.inner.id, type, 0, 'sequence' in input ? input.sequence : 0)
  }

  #hears(message: Message): void {
    const { world } = this.#life.member
    let first = 0
    let second = 0
    // Read each field once. Message types have different shapes, so property access is slow.
    const { type, from, term } = message
    this.#rows.messages.add(type)
    if (type === 'heartbeat') first = message.commit
    else if (type === 'appendEntries') {
      first = message.prevLogIndex
      second = message.entries.length
    } else if (type === 'appendEntriesResponse') {
      first = message.matchIndex
      second = message.rejected === null ? 0 : -1
    } else if (type === 'requestVoteResponse') first = message.granted ? 1 : 0
    else if (type === 'requestVote') first = message.lastLogIndex
    world.trace.add(world.nowMs, this.inner.id, type, from, first, second, term)
  }

  takeEffects(): Effects {
    const life = this.#life
    const effects = this.inner.takeEffects()
    if (effects === NO_EFFECTS || !life.alive) return effects
    const { world } = life.member
    const settles =
      effects.persist !== null ||
      effects.snapshotHandles !== undefined ||
      effects.proposals.length + effects.reads.length + effects.transfers.length + effects.loads.length > 0 ||
      effects.snapshotReads.length + effects.snapshotChunks.length + effects.events.length > 0
    // A new commit index alone settles no promise. Promises settle when the entries are applied, which `ObservedMachine` reports.
    if (settles) {
      world.scheduler.activity++
      world.scheduler.unsettled = true
    }
    const { observers } = world
    if (effects.messages.length > 0) for (const notify of observers.sends) notify(life, this.inner, effects.messages)
    if (settles || effects.commitIndex !== null) for (const notify of observers.effects) notify(life, this.inner, effects)
    return effects
  }

  /**
   * Returns the core's deadline and sets `quietTurn`. Only the replica's processing loop and Raft timer call this, and both run the core.
   */
  deadlineMs(): number {
    const { replica, member } = this.#life
    // Drain promises while forwarding, because the replica may settle forwarded proposals without any effect from the core.
    const isForwarding = this.inner.role !== 'leader' && (replica?.pendingProposals ?? 0) > 0
    if (isForwarding || this.#wasForwarding) member.world.scheduler.unsettled = true
    this.#wasForwarding = isForwarding
    member.world.scheduler.quietTurn = true
    return this.inner.deadlineMs()
  }

  get id(): MemberId {
    return this.inner.id
  }

  get role(): Role {
    return this.inner.role
  }

  get term(): Term {
    return this.inner.term
  }

  get leaderId(): MemberId | null {
    return this.inner.leaderId
  }

  get commitIndex(): LogIndex {
    return this.inner.commitIndex
  }

  get lastIndex(): LogIndex {
    return this.inner.lastIndex
  }

  get firstIndex(): LogIndex {
    return this.inner.firstIndex
  }

  get snapshotMeta(): SnapshotMeta | null {
    return this.inner.snapshotMeta
  }

  get awaitedVoters(): readonly MemberId[] {
    return this.inner.awaitedVoters
  }

  get blockedVoters(): readonly MemberId[] {
    return this.inner.blockedVoters
  }

  get isWitness(): boolean {
    return this.inner.isWitness
  }

  get configuration(): Configuration {
    return this.inner.configuration
  }

  configurationAt(index: LogIndex): Configuration {
    return this.inner.configurationAt(index)
  }

  entries(from: LogIndex, to: LogIndex, maxBytes: number): readonly Entry[] | null {
    return this.inner.entries(from, to, maxBytes)
  }

  reportHealth(health: Health, reason: string): void {
    this.inner.reportHealth(health, reason)
  }

  setCoolDown(coolDownMs: number | null): void {
    this.inner.setCoolDown(coolDownMs)
  }

  get needsSurvey(): boolean {
    return this.inner.needsSurvey
  }

  reportSurvey(survey: Survey): void {
    this.inner.reportSurvey(survey)
  }

  successorIfBlocked(survey: Survey, blocked: readonly MemberId[]): MemberId | null {
    return this.inner.successorIfBlocked(survey, blocked)
  }

  reportBetterLeader(id: MemberId): void {
    this.inner.reportBetterLeader(id)
  }

  freshAsOfMs(applied: LogIndex, nowMs: number): number {
    return this.inner.freshAsOfMs(applied, nowMs)
  }

  get timeOffsetMs(): number | null {
    return this.inner.timeOffsetMs
  }

  mayReadAtOnce(applied: LogIndex): boolean {
    return this.inner.mayReadAtOnce(applied)
  }

  peers(): readonly PeerProgress[] {
    return this.inner.peers()
  }
}
