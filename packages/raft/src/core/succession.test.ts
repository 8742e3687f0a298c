import { describe, expect, it } from 'vitest'
import { asIndex, asMemberId } from '../base/types.js'
import type { Health } from './messages.js'
import { advantageOf, MEANING, pickSuccessor, type Standing } from './succession.js'

const member = (id: number, facts: Partial<Standing> = {}): Standing => ({
  id: asMemberId(id),
  health: 'healthy',
  isCurrent: true,
  reach: 3,
  hasSpace: true,
  priority: 0,
  matchIndex: asIndex(7),
  ...facts,
})

/** Every combination of the facts that differ between members that are up to date. */
const KINDS = (Object.keys(MEANING) as Health[]).flatMap((health) =>
  [1, 2, 3].flatMap((reach) => [true, false].flatMap((hasSpace) => [0, 1].map((priority) => ({ health, reach, hasSpace, priority })))),
)

/** Every cluster of `size` members, up to the order of their ids. */
function* clusters(size: number, from = 0, chosen: readonly Standing[] = []): Generator<readonly Standing[]> {
  if (chosen.length === size) yield chosen
  else for (let at = from; at < KINDS.length; at++) yield* clusters(size, at, [...chosen, member(chosen.length + 1, KINDS[at])])
}

const successorOf = (leader: Standing, cluster: readonly Standing[]) =>
  pickSuccessor(
    cluster.filter((peer) => peer !== leader),
    leader,
  )

describe('on unchanged facts', () => {
  it.each([2, 3])('leadership moves at most once, in every cluster of %i members and from every leader', (size) => {
    const counts = { handovers: 0, secondHandovers: 0 }
    for (const cluster of clusters(size)) {
      for (const leader of cluster) {
        const successor = successorOf(leader, cluster)
        if (successor === null) continue
        counts.handovers++
        if (successorOf(successor, cluster) !== null) counts.secondHandovers++
      }
    }
    expect(counts.handovers).toBeGreaterThan(KINDS.length)
    expect(counts.secondHandovers).toBe(0)
  })

  // The backoff may hide any peer from a leader. This holds even then, and for any number of members.
  it('no chain of handovers returns to where it began', () => {
    let left = KINDS.map((facts) => member(1, facts))
    for (let before = Infinity; left.length < before;) {
      before = left.length
      left = left.filter((leader, _, all) => all.some((peer) => advantageOf(peer, leader) !== null))
    }
    expect(left).toEqual([])
  })
})

it.each<[string, Partial<Standing>, Partial<Standing>, string | null]>([
  ['a slow leader and a healthy peer', { health: 'slow' }, {}, 'speed'],
  ['a slow leader and a peer that has not measured itself', { health: 'slow' }, { health: 'unknown' }, null],
  ['a leader that has not measured itself and a healthy peer', { health: 'unknown' }, {}, null],
  ['a slow leader and a healthy peer that reaches fewer members', { health: 'slow' }, { reach: 2 }, null],
  ['a healthy leader and a slow peer that reaches more members', { reach: 2 }, { health: 'slow' }, 'reach'],
  ['a leader without space for a copy and a slow peer', { hasSpace: false }, { health: 'slow' }, 'space'],
  ['a slow leader and a healthy peer without space for a copy', { health: 'slow' }, { hasSpace: false }, null],
  ['a badly connected leader and a peer that is reported unfit', { reach: 2 }, { health: 'reportedUnfit' }, null],
  ['an unfit leader and a healthy peer that reaches fewer members', { health: 'reportedUnfit' }, { reach: 2 }, null],
  ['an unfit leader and a peer that has not measured itself', { health: 'reportedUnfit' }, { health: 'unknown' }, null],
  ['a healthy leader and a preferred peer', {}, { priority: 1 }, 'priority'],
  ['a healthy leader and a preferred peer that is slow', {}, { priority: 1, health: 'slow' }, null],
  ['a healthy leader and a preferred peer that reaches fewer members', {}, { priority: 1, reach: 2 }, null],
  ['a slow leader and a preferred peer that is slow too', { health: 'slow' }, { priority: 1, health: 'slow' }, null],
  ['a preferred leader that is slow and a healthy peer', { priority: 1, health: 'slow' }, {}, 'speed'],
  ['a stalled leader and a peer that is reported unfit', { health: 'stalledDisk' }, { health: 'reportedUnfit' }, 'ability'],
  ['a full leader and a full peer that reaches more members', { health: 'fullDisk', reach: 2 }, { health: 'fullDisk' }, null],
  ['a full leader and a peer that is being repaired', { health: 'fullDisk' }, { health: 'unhealthy' }, null],
])('compares %s', (_, leader, peer, advantage) => {
  expect(advantageOf(member(2, peer), member(1, leader))).toBe(advantage)
})

describe('a leader that must go', () => {
  it('prefers a slow peer to one whose large messages are lost', () => {
    const peers = [member(2, { health: 'largeMessagesLost' }), member(3, { health: 'slow' })]
    expect(pickSuccessor(peers, null)?.id).toBe(3)
  })

  it('picks the longest log among equals', () => {
    expect(pickSuccessor([member(2), member(3, { matchIndex: asIndex(9) })], null)?.id).toBe(3)
  })
})
