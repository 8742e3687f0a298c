/** The loop in which a starting member waits: it probes its peers until a decision on their responses has held for long enough. */
import { invariant } from '@balsa/util/internal'
import type { Member } from '../base/types.js'
import type { Clock } from '../ports/clock.js'
import type { Decision, Peer } from './bootstrap-decision.js'
import { entryOf, respondsAs } from './cluster-view.js'
import type { Discovery, ListedPeer } from './options.js'

const PROBE_INTERVAL_MS = 100
const MAX_PROBE_INTERVAL_MS = 1000
/** While no response changes, the interval grows to this share of the time waited. So backing off lengthens a wait by no more than that. */
const BACKOFF_SHARE = 1 / 20
const POLL_MS = 50

export interface ProbeLoop extends Pick<Discovery, 'peers' | 'probe' | 'onWaiting'> {
  readonly clock: Clock
  /** Names further members to probe, given the listed peers' responses. Each counts as a peer only while it responds as that member. */
  readonly follow?: (listed: readonly Peer[]) => readonly Member[]
}

type Timed = Pick<Decision, 'afterMs' | 'waitForAllMs' | 'reason'>

interface Probed extends ListedPeer {
  state: Peer['state']
  /** When the latest probe ended. Infinity while one is in flight. */
  probedAtMs: number
}

const unprobed = <Listed extends ListedPeer>(peer: Listed): Listed & Probed => ({ ...peer, state: null, probedAtMs: -Infinity })

/** Probes each peer at its own pace, so that one that hangs delays no other's response. Throws what `onWaiting` throws. */
export async function awaitDecision<Decided extends Timed>(
  loop: ProbeLoop,
  decideOn: (peers: readonly Peer[]) => Decided,
): Promise<Decided> {
  const { clock } = loop
  const listed = loop.peers.map(unprobed)
  let followed: readonly (Member & Probed)[] = []
  let changedAtMs = clock.now()
  let wake = (): void => undefined
  const refresh = async (peer: Probed): Promise<void> => {
    peer.probedAtMs = Infinity
    const state = await loop.probe(peer.address)
    if (JSON.stringify(state) !== JSON.stringify(peer.state)) changedAtMs = clock.now()
    peer.state = state
    peer.probedAtMs = clock.now()
    wake()
  }
  for (let held = { afterMs: Infinity, sinceMs: 0 }; ;) {
    const known = new Map(followed.map((peer) => [entryOf(peer), peer]))
    followed = loop.follow?.(listed).map((member) => known.get(entryOf(member)) ?? unprobed(member)) ?? []
    const decision = decideOn([...listed, ...followed.filter(respondsAs)])
    const afterMs = Math.max(decision.afterMs, decision.waitForAllMs ?? 0)
    invariant(afterMs >= 0, 'a decision has a wait')
    const nowMs = clock.now()
    if (afterMs !== held.afterMs) held = { afterMs, sinceMs: nowMs }
    const remainingMs = afterMs - (nowMs - held.sinceMs)
    if (remainingMs <= 0) return decision
    loop.onWaiting?.(decision.reason)
    // The interval shrinks again before a wait ends, so that the member acts on fresh responses.
    const backoffMs = BACKOFF_SHARE * Math.min(nowMs - changedAtMs, remainingMs)
    const intervalMs = Math.min(Math.max(backoffMs, PROBE_INTERVAL_MS), MAX_PROBE_INTERVAL_MS)
    await new Promise<void>((resolve) => {
      const timer = clock.setTimer(POLL_MS, resolve)
      wake = () => {
        timer.cancel()
        resolve()
      }
      for (const peer of [...listed, ...followed]) if (peer.probedAtMs + intervalMs <= clock.now()) void refresh(peer)
    })
  }
}
