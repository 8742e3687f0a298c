/**
 * Finds a better leader when a link is broken. An embedded application has only its own member, which must therefore reach the leader.
 *
 * While a peer is silent, the leader has every possible successor, and itself, ping all members. It hands over only to one that reaches
 * more voters, or as many voters and more learners. Each transfer thus connects more members, so leadership cannot circle.
 *
 *   balsa.raft.ping    any request, empty response
 *   balsa.raft.reach   empty request; the response is a count, then the ids of the members that answered a ping, all as varints
 */
import { ByteReader, ByteWriter } from '../../base/bytes.js'
import type { MemberId } from '../../base/types.js'
import { isVoter } from '../../core/quorum.js'
import type { ConsensusCore, PeerProgress } from '../consensus-core.js'
import type { FormerLeaders } from './former-leaders.js'
import type { PeerCalls } from '../peers/peer-calls.js'

export const PING = 'balsa.raft.ping'
export const REACH = 'balsa.raft.reach'
const EMPTY = new Uint8Array(0)
/** After this many election timeouts a peer is silent, and a ping has failed. It is the longest round trip that elections allow for. */
export const SILENT_TIMEOUTS = 4
/** The length of a survey. A peer that has only just started has connected to the leader by its end. */
export const SURVEY_TIMEOUTS = 6

const maySucceed = ({ role, state, health }: PeerProgress): boolean => role === 'voter' && state === 'replicate' && health !== 'slow'

export function decodeReached(response: Uint8Array): readonly number[] {
  const reader = new ByteReader(response, REACH)
  const reached: number[] = []
  for (let left = reader.varint('count'); left > 0; left--) reached.push(reader.varint('id'))
  return reached
}

export function encodeReached(reached: readonly MemberId[]): Uint8Array {
  const writer = new ByteWriter()
  writer.varint(reached.length)
  for (const id of reached) writer.varint(id)
  return writer.take()
}

/** Returns the members that have responded to a ping. */
export async function pingAll(
  calls: PeerCalls,
  ids: readonly MemberId[],
  request: Uint8Array,
  electionTimeoutMs: number,
): Promise<MemberId[]> {
  const pings = await Promise.allSettled(ids.map((id) => calls.call(id, PING, request, { timeoutMs: SILENT_TIMEOUTS * electionTimeoutMs })))
  return ids.filter((_, at) => pings[at]?.status === 'fulfilled')
}

export class Reach {
  readonly #core: ConsensusCore
  readonly #calls: PeerCalls
  readonly #timeoutMs: number
  /** The members that each surveyed member has reached. */
  #reports = new Map<MemberId, readonly number[]>()
  #term = 0
  #dueMs = -Infinity

  constructor(core: ConsensusCore, calls: PeerCalls, { electionTimeoutMs }: { readonly electionTimeoutMs: number }) {
    this.#core = core
    this.#calls = calls
    this.#timeoutMs = electionTimeoutMs
    calls.handle(PING, () => EMPTY)
    calls.handle(REACH, async () => encodeReached(await pingAll(calls, this.#memberIds, EMPTY, electionTimeoutMs)))
  }

  get #memberIds(): readonly MemberId[] {
    return this.#core.configuration.members.map(({ id }) => id)
  }

  /** Called after each iteration of a leader. Returns the member that should lead instead, or null. */
  betterLeader(nowMs: number, formerLeaders: FormerLeaders): MemberId | null {
    if (nowMs < this.#dueMs) return null
    const { id, term } = this.#core
    // Prefer the most up-to-date candidate. A transfer to one whose acknowledgements do not arrive would fail each time.
    const peers = this.#core.peers().toSorted((a, b) => b.matchIndex - a.matchIndex)
    const heard = peers.filter(({ lastContactMs }) => nowMs - lastContactMs < SILENT_TIMEOUTS * this.#timeoutMs)
    const candidates =
      heard.length < peers.length
        ? heard.filter((peer) => maySucceed(peer) && !formerLeaders.isBarred(peer.id, nowMs)).map((peer) => peer.id)
        : []
    const better = term === this.#term ? candidates.find((candidate) => this.#reachesMore(candidate, heard)) : undefined
    const surveys = better === undefined && candidates.length > 0
    this.#term = term
    this.#reports = new Map()
    this.#dueMs = nowMs + (surveys ? SURVEY_TIMEOUTS : 1) * this.#timeoutMs
    // A member that fails to report is no candidate.
    if (surveys) for (const member of [id, ...candidates]) this.#ask(member, this.#reports).catch(() => undefined)
    return better ?? null
  }

  #reachesMore(candidate: MemberId, heard: readonly PeerProgress[]): boolean {
    const [pinged, theirs] = [this.#reports.get(this.#core.id), this.#reports.get(candidate)]
    if (pinged === undefined || theirs === undefined) return false
    return this.#score(theirs) > this.#score([...pinged, ...heard.map(({ id }) => id)])
  }

  /** Counts the reached members. One voter outweighs all learners. */
  #score(reached: readonly number[]): number {
    const ids = this.#memberIds
    const weightOf = (id: MemberId): number => (isVoter(this.#core.configuration, id) ? ids.length : 1)
    return ids.reduce((sum, id) => sum + (reached.includes(id) ? weightOf(id) : 0), 0)
  }

  async #ask(member: MemberId, reports: Map<MemberId, readonly number[]>): Promise<void> {
    reports.set(member, decodeReached(await this.#calls.call(member, REACH, EMPTY, { timeoutMs: SURVEY_TIMEOUTS * this.#timeoutMs })))
  }
}
