import type { ManualClock } from '@balsa/raft'

/** Resolves once all pending promise callbacks have run. Waiting one event-loop iteration guarantees that, but needs a host API. */
export type Settle = () => Promise<void>

/** A portable `Settle`, which waits for promise chains of up to about two hundred steps. */
export const settlePromises: Settle = async () => {
  for (let turn = 0; turn < 200; turn++) await Promise.resolve()
}

/** A failed check in a lab test. */
export class LabFailure extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'LabFailure'
  }
}

/** Runs `script` in virtual time. Whenever no promise can proceed, the clock jumps to the next event. */
export async function runInVirtualTime<T>(clock: ManualClock, settle: Settle, script: () => Promise<T>): Promise<T> {
  let ended = false
  const result = script().finally(() => {
    ended = true
  })
  // Mark the promise as handled for now. The caller receives any rejection from the `return` below.
  result.catch(() => undefined)
  await settle()
  while (!ended) {
    if (!clock.step()) throw new LabFailure('the test waits for something that can never happen: no event is left')
    await settle()
  }
  return result
}

export function sleep(clock: ManualClock, ms: number): Promise<void> {
  return new Promise((resolve) => {
    clock.setTimer(ms, resolve)
  })
}
