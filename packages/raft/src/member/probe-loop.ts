/** The loop in which a starting member waits: it probes its peers until a decision on their responses has held for long enough. */
import { invariant } from '../base/errors.js'
import type { Clock } from '../ports/clock.js'
import type { Decision, Peer } from './bootstrap-decision.js'
import type { Discovery } from './options.js'

const PROBE_INTERVAL_MS = 100
const POLL_MS = 50

export interface ProbeLoop extends Pick<Discovery, 'peers' | 'probe' | 'onWaiting'> {
  readonly clock: Clock
}

type Timed = Pick<Decision, 'afterMs' | 'waitForAllMs' | 'reason'>

/** Probes each peer at its own pace, so that one that hangs delays no other's response. Throws what `onWaiting` throws. */
export async function awaitDecision<Decided extends Timed>(
  loop: ProbeLoop,
  decideOn: (peers: readonly Peer[]) => Decided,
): Promise<Decided> {
  const { clock } = loop
  const peers = loop.peers.map((peer) => ({ ...peer, state: null as Peer['state'], dueMs: -Infinity }))
  let wake = (): void => undefined
  const refresh = async (peer: (typeof peers)[number]): Promise<void> => {
    peer.dueMs = Infinity
    peer.state = await loop.probe(peer.address)
    peer.dueMs = clock.now() + PROBE_INTERVAL_MS
    wake()
  }
  for (let held = { afterMs: Infinity, sinceMs: 0 }; ; ) {
    const decision = decideOn(peers)
    const afterMs = Math.max(decision.afterMs, decision.waitForAllMs ?? 0)
    invariant(afterMs >= 0, 'a decision has a wait')
    const nowMs = clock.now()
    if (afterMs !== held.afterMs) held = { afterMs, sinceMs: nowMs }
    if (nowMs - held.sinceMs >= afterMs) return decision
    loop.onWaiting?.(decision.reason)
    await new Promise<void>((resolve) => {
      const timer = clock.setTimer(POLL_MS, resolve)
      wake = () => {
        timer.cancel()
        resolve()
      }
      for (const peer of peers) if (peer.dueMs <= clock.now()) void refresh(peer)
    })
  }
}
