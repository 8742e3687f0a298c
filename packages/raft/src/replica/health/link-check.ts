/**
 * Tests whether large messages pass between members, when a voter responds to heartbeats but is blocked (core/blocked-peers.ts).
 *
 * The leader first has its possible successors send a large ping to the other voters. If one reaches a quorum without the leader, and a
 * blocked voter too, the leader sends large pings itself. It steps down only if those reach no quorum. It therefore stays if a follower or
 * every link is at fault, or if only disks are slow.
 *
 *   balsa.raft.reachLarge   like balsa.raft.reach (reach.ts), but with large pings, and none to the caller
 *   balsa.raft.blocked      empty request, empty response: the caller's forwarded commands do not enter the log
 */
import { BalsaError } from '../../base/errors.js'
import type { MemberId } from '../../base/types.js'
import { isVoter, quorumValue } from '../../core/quorum.js'
import type { ConsensusCore, PeerProgress } from '../consensus-core.js'
import { MAX_CONTROL_BYTES, type PeerCalls } from '../peers/peer-calls.js'
import { decodeReached, encodeReached, PING, pingAll, SILENT_TIMEOUTS, SURVEY_TIMEOUTS } from './reach.js'

const REACH_LARGE = 'balsa.raft.reachLarge'
const BLOCKED = 'balsa.raft.blocked'
const EMPTY = new Uint8Array(0)
/** Exceeds a jumbo frame, and takes the connection of the entries. */
const LARGE = new Uint8Array(MAX_CONTROL_BYTES)

/** The leader's pings get twice as long as a successor's, so that equally slow links do not move leadership. In election timeouts. */
const OWN_PING_TIMEOUTS = 2 * SILENT_TIMEOUTS
/** The pause after a test doubles up to this many election timeouts, because its pings add to the load of slow links. */
const MAX_PAUSE_TIMEOUTS = 240
/** How often a former leader tests its links again, in election timeouts. */
const RETEST_TIMEOUTS = 40
/** A follower reports itself as blocked after this many election timeouts with forwarded commands and without a new entry. */
const FORWARD_TIMEOUTS = 8

const FAULT =
  'heartbeats reach the other members, but larger messages do not: check the MTU, firewall and bandwidth of the network of this member'

/** Whether a ping was refused for a reason other than the link, for example by a member of an early release. */
const isRefusal = (error: unknown): boolean => error instanceof BalsaError && (error.code === 'UNSUPPORTED' || error.code === 'OVERLOADED')

interface Checked {
  readonly core: ConsensusCore
  readonly calls: PeerCalls
  readonly forwardSender: { readonly pending: number }
}

export class LinkCheck {
  readonly #member: Checked
  readonly #timeoutMs: number
  /** The followers that have reported themselves as blocked since the last check. */
  readonly #reporters = new Set<MemberId>()
  /** How many checks in a row have found forwarded commands pending at this last index. */
  #forwarding = { lastIndex: 0, checks: 0 }
  #hasFault = false
  #isTesting = false
  #checkAtMs = -Infinity
  #testAtMs = -Infinity
  #pauseTimeouts = 0

  constructor(member: Checked, { electionTimeoutMs }: { readonly electionTimeoutMs: number }) {
    this.#member = member
    this.#timeoutMs = electionTimeoutMs
    member.calls.handle(REACH_LARGE, async (_request, from) => encodeReached(await this.#ping(LARGE, from)))
    member.calls.handle(BLOCKED, (_request, from) => {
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
    const { role, leaderId, blockedVoters = [] } = this.#member.core
    const blocked = [...blockedVoters, ...this.#reporters]
    this.#reporters.clear()
    if (role !== 'leader' && leaderId !== null) this.#checkForwarding(leaderId)
    if (this.#isTesting || nowMs < this.#testAtMs || leaderId === null) return
    if (role === 'leader' && blocked.length > 0) this.#run(this.#test(blocked, nowMs), nowMs, this.#nextPause(nowMs))
    else if (this.fault !== null) this.#run(this.#retest(leaderId), nowMs, RETEST_TIMEOUTS)
  }

  /** If only this member writes, the leader has no entries to send, and cannot notice the fault. */
  #checkForwarding(leaderId: MemberId): void {
    const { core, calls, forwardSender } = this.#member
    const isWaiting = forwardSender.pending > 0 && core.lastIndex === this.#forwarding.lastIndex
    this.#forwarding = { lastIndex: core.lastIndex, checks: isWaiting ? this.#forwarding.checks + 1 : 0 }
    if (this.#forwarding.checks < FORWARD_TIMEOUTS) return
    this.#forwarding.checks = 0
    calls.call(leaderId, BLOCKED, EMPTY, { timeoutMs: this.#timeoutMs }).catch(() => undefined)
  }

  #nextPause(nowMs: number): number {
    const isRepeated = nowMs - this.#testAtMs < MAX_PAUSE_TIMEOUTS * this.#timeoutMs
    this.#pauseTimeouts = isRepeated ? Math.min(2 * this.#pauseTimeouts, MAX_PAUSE_TIMEOUTS) : SURVEY_TIMEOUTS
    return this.#pauseTimeouts
  }

  #run(test: Promise<void>, nowMs: number, pauseTimeouts: number): void {
    this.#isTesting = true
    this.#testAtMs = nowMs + pauseTimeouts * this.#timeoutMs
    void test.finally(() => (this.#isTesting = false))
  }

  async #test(blocked: readonly MemberId[], nowMs: number): Promise<void> {
    const { core } = this.#member
    const { term } = core
    // The last report of a silent peer may be long outdated.
    const peers = core
      .peers()
      .filter(({ health, lastContactMs }) => health !== 'slow' || nowMs - lastContactMs >= SILENT_TIMEOUTS * this.#timeoutMs)
    const candidates = peers.filter(({ role }) => role === 'voter').map((peer) => this.#qualify(peer, peers, blocked))
    const successor = await Promise.any(candidates).catch(() => null)
    if (successor === null || core.term !== term) return
    const voters = core.peers().filter(({ id }) => isVoter(core.configuration, id))
    const passed = await Promise.all(voters.map((voter) => this.#reaches(voter)))
    if (core.term !== term || this.#isQuorum([core.id, ...voters.filter((_, at) => passed[at]).map(({ id }) => id)])) return
    this.#hasFault = true
    // The pause between a leader's tests may have grown long, and this member is not ready until its next test.
    this.#testAtMs = Math.min(this.#testAtMs, nowMs + RETEST_TIMEOUTS * this.#timeoutMs)
    core.reportBetterLeader?.(successor)
  }

  async #reaches({ id, state, nextIndex, matchIndex, lastContactMs }: PeerProgress): Promise<boolean> {
    const { core, calls } = this.#member
    if (await calls.call(id, PING, LARGE, { timeoutMs: OWN_PING_TIMEOUTS * this.#timeoutMs }).then(() => true, isRefusal)) return true
    // The ping may only have queued behind entries or chunks. The core's judgement of the peer then stands.
    const wasReceiving = state !== 'replicate' || nextIndex > matchIndex + 1
    const hasResponded = core.peers().some((peer) => peer.id === id && peer.lastContactMs > lastContactMs)
    return wasReceiving && hasResponded && core.blockedVoters?.includes(id) === false
  }

  /** Resolves with the candidate's id if it could win an election without the leader, and would reach a blocked voter. */
  async #qualify(candidate: PeerProgress, peers: readonly PeerProgress[], blocked: readonly MemberId[]): Promise<MemberId> {
    const response = await this.#member.calls.call(candidate.id, REACH_LARGE, EMPTY, { timeoutMs: SURVEY_TIMEOUTS * this.#timeoutMs })
    const reached = [candidate.id, ...decodeReached(response)]
    const supporters = peers.filter(({ id, matchIndex }) => reached.includes(id) && matchIndex <= candidate.matchIndex)
    if (this.#isQuorum(supporters.map(({ id }) => id)) && blocked.some((id) => reached.includes(id))) return candidate.id
    throw new BalsaError('UNAVAILABLE', 'the member would be no better leader')
  }

  /** Leaves out the leader, because a lost ping would hold up this member's acknowledgements. */
  async #retest(leaderId: MemberId): Promise<void> {
    const [small, large] = await Promise.all([this.#ping(EMPTY, leaderId), this.#ping(LARGE, leaderId)])
    this.#hasFault = small.length > 0 && large.length === 0
  }

  #ping(request: Uint8Array, leaderId: MemberId): Promise<readonly MemberId[]> {
    return pingAll(this.#member.calls, this.#otherVoters(leaderId), request, this.#timeoutMs)
  }

  #otherVoters(leaderId: MemberId): readonly MemberId[] {
    const { configuration, id: own } = this.#member.core
    return configuration.members.map(({ id }) => id).filter((id) => id !== own && id !== leaderId && isVoter(configuration, id))
  }

  #isQuorum(ids: readonly MemberId[]): boolean {
    return quorumValue(this.#member.core.configuration, (id) => Number(ids.includes(id))) === 1
  }
}
