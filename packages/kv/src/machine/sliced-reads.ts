import { BalsaError } from '@balsa/raft'
import type { Backend } from '../backend/backend.js'
import { ReadElsewhere } from '../backend/read-through.js'
import type { QueryCaller } from '../model/kv-queries.js'
import { VersionReader } from '../mvcc/reader.js'
import type { Pacing } from '../scheduling/pacing.js'
import { timedSteps } from '../scheduling/step-timer.js'
import type { Steps } from '../scheduling/steps.js'

/**
 * Reads of any size, in slices between which others have their turn. What it reads is the state as it is at the call. A first step is often
 * all of it: only who has more to do goes on in a snapshot, which is not for nothing. Rejects with ABORTED (refused) when the caller waits
 * no more: a question of a few bytes may take minutes.
 */
export async function readInSlices<Result>(
  backend: Backend,
  pacing: Pacing,
  read: (reader: VersionReader) => Steps<Result>,
  caller?: QueryCaller,
): Promise<Result> {
  const tables = new ReadElsewhere(backend)
  const timer = pacing.stepTimer()
  const step = timedSteps(read(new VersionReader(tables, timer)), timer)
  const turn = pacing.turnToBegin()
  const first = turn === null ? pacing.begin(step) : null
  if (first?.done === true) return first.value
  const snapshot = backend.snapshot()
  tables.goOnIn(snapshot)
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

/** Whoever has asked may have been refused meanwhile: then nobody takes the answer, and nobody hears that it was given up. */
export function takenOrNot<Answer>(answer: Promise<Answer>): Promise<Answer> {
  answer.catch(() => undefined)
  return answer
}
