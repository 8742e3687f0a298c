/**
 * Decides which process is a member, if a copy of its directory runs too. A copy has the member's id and directory id, and may state its
 * address, so a hello proves nothing. The member is the process that responds at its configured address.
 *
 * That address may lead nowhere, as while a DNS record is stale. So it is probed only for a caller that is in doubt: one that states
 * another cluster token, or that calls again after another process has taken its place.
 */
import type { PeerHello } from '../wire/handshake.js'
import { areOtherTokens, type PeerState } from './cluster-view.js'

export type Claim = Pick<PeerHello, 'clusterId' | 'memberId' | 'tokenId' | 'processId'>

export type ClaimVerdict = 'member' | 'otherToken' | 'copy'

interface Claimant {
  /** Absent if the caller's transport states none. Such processes cannot be told apart. */
  readonly processId: number | undefined
  /** Where its latest connection came from. */
  remote: string
  wasAdmitted: boolean
  /** Whether it has run while another process responded as the member. It then stays refused while the member restarts. */
  isCopy: boolean
  isReported: boolean
}

/** Each restart of a member adds a process. Those that have not called for the longest time are forgotten. */
const MAX_CLAIMANTS = 16

/** The processes that have called under one member's id. */
export class Claimants {
  readonly #tokenId: number | undefined
  readonly #onDuplicate: (remotes: readonly [string, string]) => void
  #known: readonly Claimant[] = []
  #admitted: Claimant | undefined

  /** `tokenId` is the token that this side states. `onDuplicate` is called once for two processes that run at the same time. */
  constructor(tokenId: number | undefined, onDuplicate: (remotes: readonly [string, string]) => void) {
    this.#tokenId = tokenId
    this.#onDuplicate = onDuplicate
  }

  /** Whether the caller must pass `judge` before it is admitted. */
  isInDoubt(claim: Claim): boolean {
    const caller = this.#find(claim)
    return areOtherTokens(this.#tokenId, claim.tokenId) || (caller !== undefined && caller !== this.#admitted)
  }

  /** `found` is the result of a probe of the member's configured address. */
  judge(claim: Claim, remote: string, found: PeerState): ClaimVerdict {
    const caller = this.#record(claim, remote)
    const responder = responderOf(claim, found)
    if (responder !== 'nobody') caller.isCopy = responder === 'other'
    if (claim.processId !== undefined && (caller.wasAdmitted || responder === 'other')) this.#report(caller)
    if (responder === 'caller') return 'member'
    if (areOtherTokens(this.#tokenId, claim.tokenId)) return 'otherToken'
    return caller.isCopy ? 'copy' : 'member'
  }

  /** Records an accepted connection. Returns true if the caller takes the place of another process, whose connections must then end. */
  admit(claim: Claim, remote: string): boolean {
    const before = this.#admitted
    this.#admitted = this.#record(claim, remote)
    this.#admitted.wasAdmitted = true
    return before !== undefined && before.processId !== claim.processId
  }

  #find({ processId }: Claim): Claimant | undefined {
    return this.#known.find((claimant) => claimant.processId === processId)
  }

  #record(claim: Claim, remote: string): Claimant {
    const { processId } = claim
    const caller = this.#find(claim) ?? { processId, remote, wasAdmitted: false, isCopy: false, isReported: false }
    caller.remote = remote
    if (processId !== undefined) this.#known = [caller, ...this.#known.filter((other) => other !== caller)].slice(0, MAX_CLAIMANTS)
    return caller
  }

  #report(caller: Claimant): void {
    const other = this.#admitted
    if (other === undefined || other.processId === caller.processId) return
    if (caller.isReported && (other.isReported || other.processId === undefined)) return
    caller.isReported = true
    other.isReported = true
    this.#onDuplicate([other.remote, caller.remote])
  }
}

/** Which process of this member has responded to the probe. Without a process id, only its token identifies the caller. */
function responderOf(claim: Claim, found: PeerState): 'caller' | 'other' | 'nobody' {
  if (found.type !== 'running' && found.type !== 'starting') return 'nobody'
  const isCaller = found.tokenId === claim.tokenId && (claim.processId === undefined || found.processId === claim.processId)
  // A process that is starting or being repaired does not say which member it is.
  if (found.type === 'starting') return isCaller ? 'caller' : 'nobody'
  if (found.clusterId !== claim.clusterId || found.memberId !== claim.memberId) return 'nobody'
  return isCaller ? 'caller' : 'other'
}
