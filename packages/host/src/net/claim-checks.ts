import { formatId, type MemberId } from '@balsa/raft'
import { Claimants, type ClaimVerdict, type PeerHello, type PeerRefusal, type PeerState } from '@balsa/raft/internal'

export interface ClaimCheckOptions {
  /** A hash of the cluster token that this member states. A peer that states another must respond to `probe` at its configured address. */
  readonly tokenId?: number | undefined
  /** Asks the process at a peer address who it is. Default: no process responds. */
  readonly probe?: (address: string) => Promise<PeerState>
  /** Called with the remote addresses of two processes that connect as the same member. Must not throw. */
  readonly onDuplicate?: (peer: MemberId, remotes: readonly [string, string]) => void
}

const NOT_PROBED: PeerState = { type: 'unreachable', reason: 'no address to probe' }

/** Probes a member's address for the callers that may be copies of it. The decisions are made in raft/member/claimants.ts. */
export class ClaimChecks {
  readonly #options: ClaimCheckOptions
  /** Only for the transport's peers, so that refused strangers take no memory. */
  readonly #claimants = new Map<MemberId, Claimants>()
  /** The probes in flight, by address. Callers share them. */
  readonly #probes = new Map<string, Promise<PeerState>>()

  constructor(options: ClaimCheckOptions) {
    this.#options = options
  }

  /** Returns null if the caller needs no check. `address` is the member's configured address, or null if there is none to dial. */
  check(hello: PeerHello, remote: string, address: string | null): Promise<PeerRefusal | null> | null {
    const claimants = this.#claimantsOf(hello.memberId)
    if (address !== null) this.#claimants.set(hello.memberId, claimants)
    if (!claimants.isInDoubt(hello)) return null
    return this.#probe(address).then((found) => refusalOf(claimants.judge(hello, remote, found), hello))
  }

  /** Records an accepted connection, and returns whether the member's previous one came from another process. */
  admit(hello: PeerHello, remote: string): boolean {
    const claimants = this.#claimantsOf(hello.memberId)
    this.#claimants.set(hello.memberId, claimants)
    return claimants.admit(hello, remote)
  }

  forget(peer: MemberId): void {
    this.#claimants.delete(peer)
  }

  #claimantsOf(peer: MemberId): Claimants {
    const { tokenId, onDuplicate } = this.#options
    return this.#claimants.get(peer) ?? new Claimants(tokenId, (remotes) => onDuplicate?.(peer, remotes))
  }

  #probe(address: string | null): Promise<PeerState> {
    const { probe } = this.#options
    if (address === null || probe === undefined) return Promise.resolve(NOT_PROBED)
    return this.#probes.getOrInsertComputed(address, () => probe(address).finally(() => this.#probes.delete(address)))
  }
}

function refusalOf(verdict: ClaimVerdict, { memberId, peerAddress }: PeerHello): PeerRefusal | null {
  if (verdict === 'member') return null
  const caller = `member ${formatId(memberId)} at ${peerAddress}, but it does not respond at that member's configured address`
  return verdict === 'otherToken'
    ? { code: 'CLUSTER_MISMATCH', ours: 'one cluster token', theirs: `another, as ${caller}` }
    : { code: 'IDENTITY_MISMATCH', ours: 'met another process as this member', theirs: `${caller}, so it runs on a copy` }
}
