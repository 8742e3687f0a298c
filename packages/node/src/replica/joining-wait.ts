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

const hasJoined = (status: ReplicaStatus): boolean => !isNew(status) && status.configuration.votersOutgoing.length === 0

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
  const giveUp = (why: string): void => warn(`this member has not finished joining, because ${why}. Keep the other members running`)
  const waiting = new AbortController()
  let hasData = false
  const caughtUp = (): void => void (hasData = true)
  replica.waitFor('caught-up', { signal: waiting.signal }).then(caughtUp, caughtUp)
  let reached = { index: 0, bytes: 0, atMs: performance.now() }
  let ledAtMs = reached.atMs
  try {
    for (let status = replica.status(); !(hasData && hasJoined(status)); status = replica.status()) {
      const nowMs = performance.now()
      // Neither a transfer that starts again is progress, nor new writes once the member has the data: both can go on forever.
      const index = Math.max(reached.index, status.appliedIndex)
      const bytes = Math.max(reached.bytes, status.receivedBytes ?? 0)
      if (!hasData && (index > reached.index || bytes > reached.bytes)) reached = { index, bytes, atMs: nowMs }
      if (status.leaderId !== null) ledAtMs = nowMs
      if (signal?.aborted === true) return giveUp('the signal has ended the wait')
      if (status.state !== 'running') return giveUp('it has stopped')
      if (nowMs - ledAtMs >= WARN_AFTER_MS) return giveUp('no leader is known')
      if (nowMs - reached.atMs >= timeoutMs) return giveUp(`it has got no further for ${timeoutMs} ms`)
      await sleep(POLL_MS)
    }
  } finally {
    waiting.abort()
  }
}
