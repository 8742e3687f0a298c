/** Runs a job whose claim a full store has refused. Nothing records that run, so neither `cancel` nor another worker knows of it. */
import { BalsaError } from '@balsa/raft'
import type { JobRun, RunContext } from './run.js'

/** How often the worker reads the token and the job during the run. Its view has no jobs, and misses changes between sessions. */
const CHECK_MS = 1000

/** Starts the run unless its token has moved. Interrupts it if the token moves later, or if the job is deleted. */
export async function startUnclaimed({ environment, layout, halted }: RunContext, run: JobRun): Promise<void> {
  const { store, clock } = environment
  const revisionOf = async (path: string): Promise<number | undefined> =>
    (await store.range(layout.key(path), { keysOnly: true, signal: halted })).entries[0]?.modRevision
  const hasTokenMoved = async (): Promise<boolean> => (await revisionOf(run.held.path)) !== run.held.revision
  if (await hasTokenMoved()) return

  const check = async (): Promise<void> => {
    const id = run.unfinishedId
    if (id === null) return
    const hasMoved = await hasTokenMoved()
    const isGone = (await revisionOf(`job/${id}`)) === undefined
    // The run may have made these changes itself in the meantime.
    if (run.unfinishedId === null) return
    if (isGone) run.interrupt('cancelled', new BalsaError('ABORTED', `job ${id} was cancelled, or ended by another worker`))
    else if (hasMoved) run.interrupt('outage', new BalsaError('LEASE_LOST', `job ${id} was requeued, or taken over by another worker`))
  }
  let isRunning = true
  const poll = async (): Promise<void> => {
    // The worker's session reports an outage. The next check tries again.
    await check().catch(() => undefined)
    if (isRunning && !halted.aborted) timer = clock.setTimer(CHECK_MS, () => void poll())
  }
  let timer = clock.setTimer(CHECK_MS, () => void poll())
  try {
    await run.start(null)
  } finally {
    isRunning = false
    timer.cancel()
  }
}
