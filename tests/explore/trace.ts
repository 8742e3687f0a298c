/** Turns the path to a violation into a short trace. The trace is replayed without merging any states, so it is a run of the real core. */
import type { Bounds } from './bounds.js'
import { type Property, Violation } from './checks.js'
import { Cluster } from './cluster.js'
import type { Delivery, Move } from './member-states.js'
import { Progress } from './progress.js'
import { scriptOf } from './script.js'

/** A move of a replay, with all messages that had been sent before it, in order. */
export interface Replayed {
  readonly move: Move
  readonly earlier: readonly Delivery[]
}

export function traceOf(
  bounds: Bounds,
  searched: Cluster,
  path: readonly Move[],
  property: Property,
): { readonly violation: Violation; readonly script: string } {
  let moves = withIdleDeliveries(searched, path)
  let result = replay(bounds, moves, property)
  if (result === null) {
    throw new Error(`a violation of ${property} does not recur in a replay: tests/explore/fields.ts leaves out a field that matters`)
  }
  // Going backwards removes a move before the moves that only it needed.
  for (let at = moves.length - 2; at >= 0; at--) {
    const shorter = moves.toSpliced(at, 1)
    const again = replay(bounds, shorter, property)
    if (again !== null) [moves, result] = [shorter, again]
  }
  return { violation: result.violation, script: scriptOf(bounds, result.replayed, result.violation) }
}

/** Adds the deliveries that the search made in passing, because later moves may need their responses. */
function withIdleDeliveries(cluster: Cluster, path: readonly Move[]): Move[] {
  const moves: Move[] = []
  if (path.length === 0) return moves
  let state = cluster.start()
  for (const move of path.slice(0, -1)) state = cluster.advance(state, move, cluster.transitionOf(state, move), (made) => moves.push(made))
  return [...moves, ...path.slice(-1)]
}

/** Returns null unless every move is possible, and they violate the property. */
function replay(
  bounds: Bounds,
  moves: readonly Move[],
  property: Property,
): { readonly violation: Violation; readonly replayed: readonly Replayed[] } | null {
  const cluster = new Cluster(bounds, false)
  const replayed: Replayed[] = []
  const sent: Delivery[] = []
  try {
    let state = cluster.start((_, deliveries) => sent.push(...deliveries))
    for (const { member, action } of moves) {
      const move = cluster.states.moveOf(member, action)
      if (!cluster.movesOf(state).includes(move)) return null
      replayed.push({ move, earlier: [...sent] })
      sent.push(...cluster.transitionOf(state, move).sent)
      state = cluster.step(state, move)
    }
    if (property === 'progress') new Progress(bounds, cluster.states).check(state.members)
    return null
  } catch (error) {
    if (!(error instanceof Violation)) throw error
    return error.property === property ? { violation: error, replayed } : null
  }
}
