/**
 * Collects the state of the whole cluster for the console. The browser may contact only the member that served the page, so that member
 * queries the others.
 */
import type { AlarmDetail, AlarmKind, MemberDetail, MembershipRole, MemberStatus, MemberSummary, MembersView } from '@balsa/kv'
import type { AdminAnswer, AdminRequest, KvStats } from '@balsa/machine/internal'
import { asMemberId, BalsaError, type Clock, formatId, type MemberId } from '@balsa/raft'
import type { Readiness } from '@balsa/service'
import { allAlarms, type Divergence, type PeerClient, type RoutedCallOptions } from '@balsa/service/internal'

/** The status that a member reports about itself. */
export type ReportedStatus = Omit<MemberStatus, 'clusterId' | 'memberId' | 'leaderId' | 'leaderAddress' | 'members' | 'name'> & {
  readonly leaderId: string | null
}

export interface MemberReport {
  readonly id: string
  readonly name: string
  readonly kind: MembershipRole
  readonly peerAddress: string
  /** Empty when unknown. */
  readonly clientAddress: string
  /** Null if the member could not be queried. `error` then gives the reason. */
  readonly status: ReportedStatus | null
  readonly error: string | null
  /** The leader's view of this member, or null if the leader could not be queried. */
  readonly toLeader: Pick<MemberDetail, 'lag' | 'healthy' | 'heardMsAgo' | 'sending' | 'stage'> | null
}

/** The state of the whole cluster. IDs are hexadecimal, as in all human-readable output. */
export interface ClusterReport {
  readonly clusterId: string
  /** The member that assembled this report. */
  readonly askedId: string
  readonly ready: boolean
  readonly reason: string
  readonly leaderId: string | null
  readonly alarms: readonly { readonly kind: AlarmKind; readonly member: string; readonly byHand: boolean }[]
  readonly divergence: string | null
  readonly members: readonly MemberReport[]
}

export interface ClusterViewOptions {
  readonly clock: Clock
  readonly status: () => MemberStatus
  readonly readiness: () => Readiness
  readonly stats: () => Pick<KvStats, 'noSpace' | 'alarms'>
  readonly divergence: () => Divergence | null
  /** Runs an admin call on this member. */
  readonly local: (request: AdminRequest, options: RoutedCallOptions) => Promise<AdminAnswer>
  readonly peers: Pick<PeerClient, 'status' | 'admin'>
  /** Whether this member has a connection to the other's peer port. */
  readonly isConnected: (id: MemberId) => boolean
}

/** The query timeout. A member that takes longer is shown as unresponsive. */
const TIMEOUT_MS = 1000
/** A report is cached for this long, so that many open pages cost the cluster as much as one. */
const REUSE_MS = 500

export class ClusterView {
  readonly #options: ClusterViewOptions
  #latest: Promise<ClusterReport> | null = null
  #expiresMs = Number.POSITIVE_INFINITY

  constructor(options: ClusterViewOptions) {
    this.#options = options
  }

  report(): Promise<ClusterReport> {
    const { clock } = this.#options
    if (this.#latest !== null && clock.now() < this.#expiresMs) return this.#latest
    this.#expiresMs = Number.POSITIVE_INFINITY
    this.#latest = this.#fetch().finally(() => (this.#expiresMs = clock.now() + REUSE_MS))
    return this.#latest
  }

  async #fetch(): Promise<ClusterReport> {
    const own = this.#options.status()
    const [view, ...reports] = await Promise.all([this.#leadersView(own), ...own.members.map((member) => this.#reportOf(member, own))])
    const seen = new Map(view?.members.map((row) => [row.id, row]))
    const { ready, reason } = this.#options.readiness()
    return {
      clusterId: formatId(own.clusterId),
      askedId: formatId(own.memberId),
      ready,
      reason,
      leaderId: own.leaderId === null ? null : formatId(own.leaderId),
      alarms: this.#alarms(own),
      divergence: this.#options.divergence()?.text ?? null,
      members: reports.map(({ id, ...report }) => ({ ...report, id: formatId(id), toLeader: toLeaderOf(seen.get(id)) })),
    }
  }

  #alarms({ memberId, leaderId, members }: MemberStatus): ClusterReport['alarms'] {
    const { stats, divergence } = this.#options
    const nameOf = ({ member }: AlarmDetail): string =>
      members.find(({ id }) => BigInt(id) === member)?.name ?? (member === 0n ? '' : member.toString(16))
    const all = allAlarms({ stats: stats(), divergence: divergence(), memberId: BigInt(memberId), leaderId: BigInt(leaderId ?? 0) })
    return all.map((alarm) => ({ kind: alarm.kind, member: nameOf(alarm), byHand: alarm.byHand }))
  }

  async #reportOf({ id, name, role, address, clientAddress }: MemberSummary, own: MemberStatus) {
    const known = { id, name, kind: role, peerAddress: address, clientAddress }
    if (id === own.memberId) return { ...known, status: reportedStatus(own), error: null }
    try {
      const status = await this.#options.peers.status(asMemberId(id), this.#deadline())
      // If the member has moved, another may now listen at its old address.
      if (status.memberId !== id) return { ...known, status: null, error: `a different member responds at ${clientAddress}` }
      return { ...known, status: reportedStatus(status), error: null }
    } catch (error) {
      return { ...known, status: null, error: reasonOf(error, clientAddress, this.#options.isConnected(asMemberId(id))) }
    }
  }

  /** Returns the leader's view of the members, or null if there is no leader or the request to it fails. */
  async #leadersView({ memberId, leaderId }: MemberStatus): Promise<MembersView | null> {
    try {
      if (leaderId === null) return null
      const answer =
        leaderId === memberId
          ? await this.#options.local({ type: 'members' }, { ...this.#deadline(), forward: false })
          : await this.#options.peers.admin(asMemberId(leaderId), { type: 'members' }, this.#deadline())
      return answer.type === 'members' ? answer.view : null
    } catch (error) {
      if (error instanceof BalsaError) return null
      throw error
    }
  }

  #deadline(): { readonly untilMs: number } {
    return { untilMs: this.#options.clock.now() + TIMEOUT_MS }
  }
}

function reportedStatus(status: MemberStatus): ReportedStatus {
  const { clusterId: _, memberId: __, leaderAddress: ___, members: ____, name: _____, leaderId, ...fields } = status
  return { ...fields, leaderId: leaderId === null ? null : formatId(leaderId) }
}

function toLeaderOf(row: MemberDetail | undefined): MemberReport['toLeader'] {
  if (row === undefined) return null
  const { lag, healthy, heardMsAgo, sending, stage } = row
  return { lag, healthy, heardMsAgo, sending, stage }
}

/** Describes why a member could not be queried. Rethrows anything that is not a BalsaError. */
function reasonOf(error: unknown, address: string, isConnected: boolean): string {
  if (!(error instanceof BalsaError)) throw error
  if (error.code === 'DEADLINE' || error.code === 'OUTCOME_UNKNOWN') return `no response within ${TIMEOUT_MS / 1000} s`
  if (error.message.includes('ECONNREFUSED')) return 'connection refused'
  if (error.code === 'UNAVAILABLE' && !isConnected) return 'no connection to its peer port'
  return error.message.replace(`${address}: `, '')
}
