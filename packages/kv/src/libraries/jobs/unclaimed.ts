/** Runs a job whose claim a full store has refused. Another worker can claim that job as soon as there is space again. */
import type { Run, RunContext } from './run.js'

/** How often the worker reads the token during the run. Its view does not have all tokens, and misses changes between sessions. */
const CHECK_MS = 1000

/** Starts the run unless its token has moved, and interrupts it if the token moves later. */
export async function startUnclaimed({ environment, layout, halted }: RunContext, run: Run): Promise<void> {
  const { store, clock } = environment
  const { path, revision } = run.held
  const hasMoved = async (): Promise<boolean> => (await store.get(layout.key(path), { signal: halted }))?.modRevision !== revision
  if (await hasMoved()) return

  let isRunning = true
  const check = async (): Promise<void> => {
    // The worker's session reports an outage. The next check tries again.
    if (await hasMoved().catch(() => false)) run.loseToken()
    if (isRunning && !halted.aborted) timer = clock.setTimer(CHECK_MS, () => void check())
  }
  let timer = clock.setTimer(CHECK_MS, () => void check())
  try {
    await run.start(null)
  } finally {
    isRunning = false
    timer.cancel()
  }
}
