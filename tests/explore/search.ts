/** A breadth-first search of every state within a scenario's bounds. The first violation that it finds therefore has a short trace. */
import type { Bounds } from './bounds.js'
import { type Property, Violation } from './checks.js'
import { Cluster } from './cluster.js'
import type { Move, Transition } from './member-states.js'
import { Progress } from './progress.js'
import { traceOf } from './trace.js'
import { type Found, Visited } from './visited.js'

export type Result =
  /** `unfinished`: the search has used up its budget of states. That says nothing about the states that it has not reached. */
  | { readonly outcome: 'holds' | 'unfinished'; readonly states: number }
  | { readonly outcome: 'violated'; readonly states: number; readonly property: Property; readonly reason: string; readonly script: string }

export function search(bounds: Bounds, maxStates: number): Result {
  const cluster = new Cluster(bounds, true)
  const visited = new Visited()
  const progress = new Progress(bounds, cluster.states)
  let state: Found | null = null
  let move: Move | null = null
  try {
    visited.add(cluster.start(), null, null)
    // The list grows during the loop.
    for (state of visited.states) {
      if (visited.states.length > maxStates) break
      if (state.isCovered) continue
      for (move of cluster.movesOf(state)) {
        const transition = cluster.transitionOf(state, move)
        if (transition.next.isBeyondBounds || isUseless(state, move, transition)) continue
        visited.add(cluster.advance(state, move, transition), state, move)
      }
    }
    // Check progress last, so that a violation of safety gets a trace of its own.
    move = null
    for (state of visited.states) progress.check(state.members)
    return { outcome: visited.states.length > maxStates ? 'unfinished' : 'holds', states: visited.states.length }
  } catch (error) {
    if (!(error instanceof Violation)) throw error
    const { violation, script } = traceOf(bounds, cluster, pathTo(state, move), error.property)
    return { outcome: 'violated', states: visited.states.length, property: violation.property, reason: violation.message, script }
  }
}

/** `advance` has already made the idle deliveries. Another idle move, such as a repeated timeout, may still send a new message. */
function isUseless({ network }: Found, { action }: Move, { isIdle, sent }: Transition): boolean {
  return isIdle && (action.type === 'receive' || sent.every((delivery) => network.includes(delivery)))
}

function pathTo(last: Found | null, lastMove: Move | null): Move[] {
  const path = [lastMove]
  for (let state = last; state !== null; state = state.parent) path.unshift(state.move)
  return path.filter((move) => move !== null)
}
