/** The drains and the rebalance that the list of groups records. relocation-plan.ts decides which moves they make. */
import type { MemberId } from '../base/types.js'

/** The most moves that one drain or rebalance has in flight. */
export const MAX_MOVES = 4

export interface BegunMove {
  /** The name of the group. */
  readonly name: string
  /** The member that is to take the vote. */
  readonly id: MemberId
}

interface FailedMove {
  readonly name: string
  readonly host: string
  readonly message: string
}

/** A drain or a rebalance. It is kept after its end, for the calls that wait for it, and because a drained host stays drained. */
export interface Relocation {
  readonly id: number
  /** The drained host, or null for a rebalance. */
  readonly drains: string | null
  /** The hosts that were up when the rebalance was requested. It does not end while one of them is down. */
  readonly hosts: readonly string[]
  /** Its latest moves. Some may have ended. */
  readonly moves: readonly BegunMove[]
  readonly failures: readonly FailedMove[]
  /**
   * Present once a rebalance only waits for its last moves: their groups. It moves no others, because such a move can take long, and an
   * operator's later choices must stand.
   */
  readonly lastGroups?: readonly string[] | undefined
  /** Present once it has ended. `problem` says what it has left undone. */
  readonly end?: { readonly problem: string | null }
}

export type RelocationRequest = Pick<Relocation, 'id' | 'drains' | 'hosts'>

export class Relocations {
  readonly #byHost: Map<string | null, Relocation>

  constructor(all: readonly Relocation[] = []) {
    this.#byHost = new Map(all.map((relocation) => [relocation.drains, relocation]))
  }

  get all(): Relocation[] {
    return [...this.#byHost.values()]
  }

  get unfinished(): Relocation[] {
    return this.all.filter(({ end }) => end === undefined)
  }

  /** Returns the latest drain of a host, or with null the latest rebalance. */
  of(drains: string | null): Relocation | undefined {
    return this.#byHost.get(drains)
  }

  /** Returns the unfinished relocation that has begun the move to this member. */
  withMoveTo(id: MemberId): Relocation | undefined {
    return this.unfinished.find(({ moves }) => moves.some((move) => move.id === id))
  }

  /** A repeated request continues the unfinished one, and lets it try the hosts again on which a move has failed. */
  begin(request: RelocationRequest): void {
    const moves = this.of(request.drains)?.moves ?? []
    this.put({ ...request, moves, failures: [] })
  }

  put(relocation: Relocation): void {
    this.#byHost.set(relocation.drains, relocation)
  }

  /** Sets or removes the `lastGroups` of a relocation, unless it has ended. */
  limit(id: number | undefined, lastGroups: Relocation['lastGroups']): void {
    const relocation = this.unfinished.find((each) => each.id === id)
    if (relocation !== undefined) this.put({ ...relocation, lastGroups })
  }

  undrain(host: string): void {
    this.#byHost.delete(host)
  }
}
