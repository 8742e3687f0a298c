import { setTimeout as sleep } from 'node:timers/promises'
import type { Replica, ReplicaStatus } from '@balsa/raft'
import { DEFAULT_OPEN_TIMEOUT_MS, WARN_AFTER_MS } from '../embedded/opening.js'

const POLL_MS = 20

interface WaitOptions {
  readonly openTimeoutMs?: number | undefined
  readonly signal?: AbortSignal | undefined
  readonly warn: (text: string) => void
}

const isNew = ({ id, configuration: { members, joining } }: ReplicaStatus): boolean =>
  members.every((member) => member.id !== id) || joining.some((member) => member.id === id)

/**
 * Waits until a new member has the data and its vote. So once all instances are open, the cluster can survive a failure.
 *
 * It never rejects, and gives up on a member that gets no further, because programs rely on opening without a majority. For example, one
 * process may open five members in turn, and no leader exists until the third.
 */
export async function untilJoined(replica: Pick<Replica, 'status' | 'waitFor'>, options: WaitOptions): Promise<void> {
  if (!isNew(replica.status())) return
  const { openTimeoutMs = Infinity, signal, warn } = options
  const timeoutMs = Math.min(openTimeoutMs, DEFAULT_OPEN_TIMEOUT_MS)
  const waiting = new AbortController()
  let hasData = false
  const caughtUp = (): void => void (hasData = true)
  replica.waitFor('caught-up', { signal: waiting.signal }).then(caughtUp, caughtUp)
  let reached = { index: 0, bytes: 0, atMs: performance.now() }
  let ledAtMs = reached.atMs
  for (let status = replica.status(); status.state === 'running' && signal?.aborted !== true; status = replica.status()) {
    if (hasData && !isNew(status) && status.configuration.votersOutgoing.length === 0) break
    const nowMs = performance.now()
    // Neither a transfer that starts again is progress, nor new writes once the member has the data: both can go on forever.
    const index = Math.max(reached.index, status.appliedIndex)
    const bytes = Math.max(reached.bytes, status.receivedBytes ?? 0)
    if (!hasData && (index > reached.index || bytes > reached.bytes)) reached = { index, bytes, atMs: nowMs }
    if (status.leaderId !== null) ledAtMs = nowMs
    if (nowMs - reached.atMs >= timeoutMs || nowMs - ledAtMs >= WARN_AFTER_MS) {
      const why = status.leaderId === null ? 'no leader is known' : `it has got no further for ${timeoutMs} ms`
      warn(`this member has not finished joining, because ${why}. It keeps trying: keep the other members running`)
      break
    }
    await sleep(POLL_MS)
  }
  waiting.abort()
}
