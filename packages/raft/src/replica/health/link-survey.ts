/**
 * Finds out whom the members reach, for a leader that may have to hand over. Followers exchange no other messages, so they send pings.
 *
 * A survey with small pings gives the core the facts for an ordinary handover (core/handover.ts). One with large pings follows if a voter
 * responds to heartbeats but is blocked (core/blocked-peers.ts). If that finds a successor, the leader sends large pings itself, and steps
 * down only if those reach no quorum. It therefore stays if a follower or every link is at fault, or if only disks are slow.
 *
 *   balsa.raft.ping         any request, empty response
 *   balsa.raft.reach        empty request. The response has varints: a count, the ids of the members that responded to a ping, and the
 *                           bytes that are free for a copy of the state. Those are omitted if unknown
 *   balsa.raft.reachLarge   the same with large pings, which go only to voters and not to the caller
 *   balsa.raft.blocked      empty request, empty response: the caller's forwarded commands do not enter the log
 */
import { BalsaError, ByteReader, ByteWriter } from '@balsa/util/internal'
import { asMemberId, type MemberId } from '../../base/types.js'
import type { Survey, SurveyReport } from '../../core/handover.js'
import { isQuorum, isVoter } from '../../core/quorum.js'
import { TIMEOUTS } from '../../core/timers.js'
import type { Lane } from '../../ports/transport.js'
import type { ConsensusCore, PeerProgress } from '../consensus-core.js'
import { onLane, type PeerCalls } from '../peers/peer-calls.js'
import type { CopySpace } from '../snapshots/copy-space.js'

const PING = 'balsa.raft.ping'
export const REACH = 'balsa.raft.reach'
const REACH_LARGE = 'balsa.raft.reachLarge'
const BLOCKED = 'balsa.raft.blocked'
const EMPTY = new Uint8Array(0)

interface Ping {
  readonly request: Uint8Array
  readonly lane: Lane
}

const SMALL: Ping = { request: EMPTY, lane: 'control' }
/** Exceeds a jumbo frame, and takes the connection of the entries. */
const LARGE: Ping = { request: new Uint8Array(16 * 1024), lane: 'append' }

const FAULT =
  'heartbeats reach the other members, but larger messages do not: check the MTU, firewall and bandwidth of the network of this member'

export function decodeReport(response: Uint8Array): { readonly reached: readonly MemberId[]; readonly freeBytes: number } {
  const reader = new ByteReader(response, REACH)
  const reached: MemberId[] = []
  for (let left = reader.varint('count'); left > 0; left--) reached.push(asMemberId(reader.varint('id')))
  return { reached, freeBytes: reader.remaining > 0 ? reader.varint('freeBytes') : Infinity }
}

function encodeReport(reached: readonly MemberId[], freeBytes: number): Uint8Array {
  const writer = new ByteWriter()
  writer.varint(reached.length)
  for (const id of reached) writer.varint(id)
  if (freeBytes <= Number.MAX_SAFE_INTEGER) writer.varint(Math.max(0, Math.floor(freeBytes)))
  return writer.take()
}

/** Whether a ping was refused for a reason other than the link. */
const isRefusal = (error: unknown): boolean => error instanceof BalsaError && error.code === 'OVERLOADED'

export interface Surveyed {
  readonly core: ConsensusCore
  readonly calls: PeerCalls
  readonly forwardSender: { readonly pending: number }
  readonly taker: { readonly copySpace: Pick<CopySpace, 'neededBytes' | 'usableBytes'> }
}

export class LinkSurvey {
  readonly #member: Surveyed
  readonly #timeoutMs: number
  /** The followers that have reported themselves as blocked since the last check. */
  readonly #reporters = new Set<MemberId>()
  /** How many checks have found forwarded commands pending at this last index. A caller's pause between attempts does not reset it. */
  #forwarding = { lastIndex: 0, checks: 0 }
  #hasFault = false
  #checkAtMs = -Infinity
  #surveyAtMs = -Infinity
  readonly #large = { isRunning: false, atMs: -Infinity, pauseTimeouts: 0 }

  constructor(member: Surveyed, { electionTimeoutMs }: { readonly electionTimeoutMs: number }) {
    this.#member = member
    this.#timeoutMs = electionTimeoutMs
    const { calls, taker } = member
    const report = async (ids: readonly MemberId[], ping: Ping) => encodeReport(await this.#ping(ids, ping), taker.copySpace.usableBytes)
    calls.handle(PING, () => EMPTY)
    calls.handle(REACH, () => report(this.#memberIds, SMALL))
    calls.handle(REACH_LARGE, (_request, from) => report(this.#otherVoters(from), LARGE))
    calls.handle(BLOCKED, (_request, from) => {
      this.#reporters.add(from)
      return EMPTY
    })
  }

  /** Why this member has stepped down, for as long as the cause lasts. */
  get fault(): string | null {
    return this.#hasFault && this.#member.core.role !== 'leader' ? FAULT : null
  }

  /** Called after each iteration of the driver. */
  update(nowMs: number): void {
    if (nowMs < this.#checkAtMs) return
    this.#checkAtMs = nowMs + this.#timeoutMs
    const { core } = this.#member
    const { role, leaderId, blockedVoters = [] } = core
    const blocked = [...blockedVoters, ...this.#reporters]
    this.#reporters.clear()
    if (leaderId === null) return
    if (role !== 'leader') this.#checkForwarding(leaderId)
    if (nowMs >= this.#surveyAtMs && core.needsSurvey === true) void this.#surveyForHandover(nowMs)
    if (this.#large.isRunning || nowMs < this.#large.atMs) return
    if (role === 'leader' && blocked.length > 0) this.#runLarge(this.#testOwnLinks(blocked, nowMs), nowMs, this.#nextPause(nowMs))
    else if (this.fault !== null) this.#runLarge(this.#retest(leaderId), nowMs, TIMEOUTS.linkRetest)
  }

  async #surveyForHandover(nowMs: number): Promise<void> {
    const { core } = this.#member
    const { term } = core
    this.#surveyAtMs = nowMs + TIMEOUTS.surveyPeriod * this.#timeoutMs
    const survey = await this.#survey(REACH, [core.id, ...this.#liveVoters(nowMs)], nowMs)
    // A peer that has reported reaches this leader, even if the leader was too slow for its ping.
    const reports = new Map([...survey.reports].map(([id, report]) => [id, { ...report, reached: [core.id, ...report.reached] }]))
    if (core.term === term) core.reportSurvey?.({ ...survey, reports })
  }

  async #survey(method: string, ids: readonly MemberId[], beganMs: number): Promise<Survey> {
    const { calls, taker } = this.#member
    const reports = new Map<MemberId, SurveyReport>()
    const ask = async (id: MemberId): Promise<void> => {
      const { reached, freeBytes } = decodeReport(await calls.call(id, method, EMPTY, { timeoutMs: TIMEOUTS.survey * this.#timeoutMs }))
      reports.set(id, { reached: [id, ...reached], hasSpace: freeBytes > taker.copySpace.neededBytes })
    }
    await Promise.allSettled(ids.map(ask))
    return { beganMs, reports }
  }

  /** If only this member writes, the leader has no entries to send, and cannot notice the fault. */
  #checkForwarding(leaderId: MemberId): void {
    const { core, calls, forwardSender } = this.#member
    if (core.lastIndex !== this.#forwarding.lastIndex) this.#forwarding = { lastIndex: core.lastIndex, checks: 0 }
    else if (forwardSender.pending > 0) this.#forwarding.checks++
    if (this.#forwarding.checks < TIMEOUTS.blockedForwarding) return
    this.#forwarding.checks = 0
    calls.call(leaderId, BLOCKED, EMPTY, { timeoutMs: this.#timeoutMs }).catch(() => undefined)
  }

  #nextPause(nowMs: number): number {
    const { min, max } = TIMEOUTS.largeSurveyPause
    const isRepeated = nowMs - this.#large.atMs < max * this.#timeoutMs
    this.#large.pauseTimeouts = isRepeated ? Math.min(2 * this.#large.pauseTimeouts, max) : min
    return this.#large.pauseTimeouts
  }

  #runLarge(test: Promise<void>, nowMs: number, pauseTimeouts: number): void {
    this.#large.isRunning = true
    this.#large.atMs = nowMs + pauseTimeouts * this.#timeoutMs
    void test.finally(() => (this.#large.isRunning = false))
  }

  async #testOwnLinks(blocked: readonly MemberId[], nowMs: number): Promise<void> {
    const { core } = this.#member
    const { term } = core
    const survey = await this.#survey(REACH_LARGE, this.#liveVoters(nowMs), nowMs)
    const successor = core.term === term ? (core.successorIfBlocked?.(survey, blocked) ?? null) : null
    if (successor === null) return
    const voters = core.peers().filter(({ id }) => isVoter(core.configuration, id))
    const passed = await Promise.all(voters.map((voter) => this.#reaches(voter)))
    const reached = [core.id, ...voters.filter((_, at) => passed[at]).map(({ id }) => id)]
    if (core.term !== term || isQuorum(core.configuration, (id) => reached.includes(id))) return
    this.#hasFault = true
    // The pause between a leader's tests may have grown long, and this member is not ready until its next test.
    this.#large.atMs = Math.min(this.#large.atMs, nowMs + TIMEOUTS.linkRetest * this.#timeoutMs)
    core.reportBetterLeader?.(successor)
  }

  async #reaches({ id, state, nextIndex, matchIndex, lastContactMs }: PeerProgress): Promise<boolean> {
    const { core, calls } = this.#member
    const options = onLane(LARGE.lane, { timeoutMs: TIMEOUTS.ownLargePing * this.#timeoutMs })
    if (await calls.call(id, PING, LARGE.request, options).then(() => true, isRefusal)) return true
    // The ping may only have queued behind entries or chunks. The core's judgement of the peer then stands.
    const wasReceiving = state !== 'replicate' || nextIndex > matchIndex + 1
    const hasResponded = core.peers().some((peer) => peer.id === id && peer.lastContactMs > lastContactMs)
    return wasReceiving && hasResponded && core.blockedVoters?.includes(id) === false
  }

  /** Leaves out the leader, because a lost ping would hold up this member's acknowledgements. */
  async #retest(leaderId: MemberId): Promise<void> {
    const ids = this.#otherVoters(leaderId)
    const [small, large] = await Promise.all([this.#ping(ids, SMALL), this.#ping(ids, LARGE)])
    const { configuration, id: own } = this.#member.core
    this.#hasFault = large.length < small.length && !isQuorum(configuration, (id) => id === own || large.includes(id))
  }

  /** Returns the members that have responded. */
  async #ping(ids: readonly MemberId[], { request, lane }: Ping): Promise<readonly MemberId[]> {
    const options = onLane(lane, { timeoutMs: TIMEOUTS.silent * this.#timeoutMs })
    const pings = await Promise.allSettled(ids.map((id) => this.#member.calls.call(id, PING, request, options)))
    return ids.filter((_, at) => pings[at]?.status === 'fulfilled')
  }

  get #memberIds(): readonly MemberId[] {
    return this.#member.core.configuration.members.map(({ id }) => id)
  }

  #otherVoters(leaderId: MemberId): readonly MemberId[] {
    const { configuration, id: own } = this.#member.core
    return this.#memberIds.filter((id) => id !== own && id !== leaderId && isVoter(configuration, id))
  }

  #liveVoters(nowMs: number): readonly MemberId[] {
    const isLive = ({ role, lastContactMs }: PeerProgress): boolean =>
      role === 'voter' && nowMs - lastContactMs < TIMEOUTS.silent * this.#timeoutMs
    return this.#member.core
      .peers()
      .filter(isLive)
      .map(({ id }) => id)
  }
}
