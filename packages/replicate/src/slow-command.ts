/** The time after which a command that blocks the event loop causes a warning. It is not interrupted, because it may only be slow. */
import { writeSync } from 'node:fs'

const REPORT_AFTER_MS = 5000
const STDERR = 2

/** Returns a function to call periodically while a command runs. It writes the warning synchronously, as a logger could not run. */
export function slowCommandReporter(name: string, index?: number): () => void {
  let dueMs: number | undefined
  return () => {
    dueMs ??= performance.now() + REPORT_AFTER_MS
    if (performance.now() < dueMs) return
    dueMs = Infinity
    const place = index === undefined ? '' : ` (log index ${index})`
    const what = `command ${JSON.stringify(name)}${place} has been running for ${REPORT_AFTER_MS} ms`
    const advice =
      index === undefined
        ? 'If it never returns, restart this process. The command is not in the log.'
        : 'If it never returns, keep the data directories, change it to throw for this input, and restart every member.'
    try {
      writeSync(STDERR, `BalsaWarning: replicate: ${what}. ${advice}\n`)
    } catch {
      // Ignore a failed write, which would fail the command on this member only.
    }
  }
}
