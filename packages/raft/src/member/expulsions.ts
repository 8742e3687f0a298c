/**
 * Decides whether a peer's refusal stops this member: one that says that it was removed, or is known with another data directory.
 *
 * Two clusters with the same names, addresses and token have the same ids, so their members refuse each other in just that way. A refusal
 * from a directory other than the one that this member has met comes from such a cluster. It stops this member only if those peers leave
 * it no majority. So a stale member stops, and the cluster that has succeeded its own goes on.
 *
 * A peer that this member has never met is believed. It may hold the only copy of the data, and this member may have lost its disk.
 */
import type { MemberId } from '../base/types.js'
import type { IncarnationTable } from '../log/incarnation-table.js'
import type { ClusterView } from './cluster-view.js'

interface Refusal {
  readonly peer: MemberId | null
  /** The refusing peer's data directory. Absent if the transport does not report it. */
  readonly incarnation?: number | undefined
}

export class Expulsions {
  readonly #peers: Pick<IncarnationTable, 'known'>
  readonly #view: () => Pick<ClusterView, 'members'> | null
  /** The peers at whose address a member of the other cluster was last found. */
  readonly #displaced = new Set<MemberId>()

  constructor(peers: Pick<IncarnationTable, 'known'>, view: () => Pick<ClusterView, 'members'> | null) {
    this.#peers = peers
    this.#view = view
  }

  stops({ peer, incarnation }: Refusal): boolean {
    if (peer === null || incarnation === undefined || (this.#peers.known(peer) ?? incarnation) === incarnation) return true
    this.#displaced.add(peer)
    // There is no view while the member opens or repairs its files. The peer will refuse it again.
    const voters = this.#view()?.members.filter(({ role }) => role !== 'learner') ?? []
    return voters.length > 0 && 2 * voters.filter(({ id }) => this.#displaced.has(id)).length >= voters.length
  }

  /** Called when a handshake with the peer has succeeded. */
  onConnected(peer: MemberId): void {
    this.#displaced.delete(peer)
  }
}
