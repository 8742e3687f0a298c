/**
 * The states that the search has found. One state covers another if it has the same members and history, and all of the other's messages.
 * It can then make every move that the other can, so the other need not be searched.
 */
import type { ClusterState } from './cluster.js'
import type { Delivery, Move } from './member-states.js'

export interface Found extends ClusterState {
  /** The state and the move that led here. Null for the first state. */
  readonly parent: Found | null
  readonly move: Move | null
  isCovered: boolean
}

export class Visited {
  /** In the order in which they were found. */
  readonly states: Found[] = []
  /** The states that are not covered, by the hash of their members and history. */
  readonly #buckets = new Map<number, Found[]>()
  /** By the id of a delivery: the number of the last call of `add` whose state had that message. */
  readonly #lastSeen: number[] = []
  #calls = 0

  add(state: ClusterState, parent: Found | null, move: Move | null): void {
    const { members, history, network } = state
    const hash = hashOf(state)
    const bucket = this.#buckets.get(hash) ?? []
    this.#calls++
    for (const { id } of network) {
      while (this.#lastSeen.length <= id) this.#lastSeen.push(0)
      this.#lastSeen[id] = this.#calls
    }
    for (const other of bucket) {
      if (other.history !== history || other.members.some((member, at) => member !== members[at])) continue
      const shared = this.#countShared(other.network)
      if (shared === network.length) return
      if (shared === other.network.length) other.isCovered = true
    }
    const found: Found = { members, history, network, parent, move, isCovered: false }
    this.states.push(found)
    this.#buckets.set(hash, [...bucket.filter(({ isCovered }) => !isCovered), found])
  }

  #countShared(network: readonly Delivery[]): number {
    let shared = 0
    for (const { id } of network) if (this.#lastSeen[id] === this.#calls) shared++
    return shared
  }
}

function hashOf({ members, history }: ClusterState): number {
  let hash = Math.imul(history.id + 1, 0x9e3779b1)
  for (const { id } of members) hash = Math.imul((hash ^ (hash >>> 15)) + id, 0x85ebca6b)
  // Thirty bits, because V8 stores such a key without allocating.
  return (hash ^ (hash >>> 16)) & 0x3fffffff
}
