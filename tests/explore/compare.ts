/**
 * Tests the table in fields.ts. A random walk makes the same moves with and without merging the states that have equal fingerprints. If a
 * field that is left out has an effect, the two send different messages or reach different states.
 */
import { SeededRandom } from '../../packages/raft/src/testing/memory/seeded-random.js'
import type { Bounds } from './bounds.js'
import { Cluster } from './cluster.js'
import { textOf } from './fingerprint.js'
import type { Transition } from './member-states.js'

const MAX_STEPS = 40

/** Held messages count as a set, so the messages that a step sends do too. */
const effectsOf = ({ sent, reads, next }: Transition): string =>
  textOf([new Set(sent.map(({ action }) => textOf(action))), reads, next.summary, next.moves.map(({ action }) => action)])

/** Returns the moves that lead to a difference, or null. */
export function findDifference(bounds: Bounds, seed: number, walks: number): string | null {
  const random = new SeededRandom(seed)
  const merging = new Cluster(bounds, true)
  for (let walk = 0; walk < walks; walk++) {
    const difference = compareWalk(merging, new Cluster(bounds, false), random)
    if (difference !== null) return difference
  }
  return null
}

function compareWalk(merging: Cluster, exact: Cluster, random: SeededRandom): string | null {
  let merged = merging.start()
  let unmerged = exact.start()
  const actions: string[] = []
  while (actions.length < MAX_STEPS) {
    const moves = merging.movesOf(merged).filter((move) => {
      const { isIdle, next, sent } = merging.transitionOf(merged, move)
      return !next.isBeyondBounds && (!isIdle || sent.some((delivery) => !merged.network.includes(delivery)))
    })
    const move = moves[Math.floor(random.next() * moves.length)]
    if (move === undefined) break
    const same = exact.states.moveOf(move.member, move.action)
    actions.push(`member ${move.member}: ${JSON.stringify(move.action)}`)
    if (effectsOf(merging.transitionOf(merged, move)) !== effectsOf(exact.transitionOf(unmerged, same))) return actions.join('\n')
    merged = merging.step(merged, move)
    unmerged = exact.step(unmerged, same)
  }
  return null
}
