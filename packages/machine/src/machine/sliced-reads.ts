import { BalsaError } from '@balsa/raft'
import type { Backend } from '../backend/backend.js'
import { SwitchableReader } from '../backend/read-through.js'
import type { QueryCaller } from '../model/kv-queries.js'
import { VersionReader } from '../mvcc/reader.js'
import type { Pacing } from '../scheduling/pacing.js'
import { timedSteps } from '../scheduling/step-timer.js'
import type { Steps } from '../scheduling/steps.js'

/**
 * Runs a read of any size in time slices, on the state at the time of the call. Only a read that outlasts its first step takes a snapshot.
 * Rejects with ABORTED if the caller cancels, because even a tiny request can take minutes.
 */
export async function readInSlices<Result>(
  backend: Backend,
  pacing: Pacing,
  read: (reader: VersionReader) => Steps<Result>,
  caller?: QueryCaller,
): Promise<Result> {
  const tables = new SwitchableReader(backend)
  const timer = pacing.stepTimer()
  const step = timedSteps(read(new VersionReader(tables, timer)), timer)
  const turn = pacing.turnToBegin()
  const first = turn === null ? pacing.begin(step) : null
  if (first?.done === true) return first.value
  const snapshot = backend.snapshot()
  tables.switchTo(snapshot)
  try {
    if (turn !== null) await turn
    const pause = pacing.pacer()
    for (let next = step(); ; next = step()) {
      if (next.done === true) return next.value
      const pausing = pause()
      if (pausing === null) continue
      await pausing
      if (caller !== undefined && caller.cancelled !== null) throw new BalsaError('ABORTED', 'the client cancelled the read')
      caller?.working?.()
    }
  } finally {
    snapshot.close()
  }
}

/** Prevents an unhandled rejection: the request may be refused after the read has started, and its promise is then never awaited. */
export function markHandled<Answer>(answer: Promise<Answer>): Promise<Answer> {
  answer.catch(() => undefined)
  return answer
}
