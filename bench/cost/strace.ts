/** Reads the output of `strace -f`, in which each line starts with a thread's id. */
import { add, type Counts } from './counts.ts'

/** The system call that the run makes before and after the counted calls. Neither Node.js nor Balsa makes it. */
const MARKER = 'getpriority'

/** Returns how often `threads` made each system call between the markers. */
export function readTrace(trace: string, threads: ReadonlySet<string>): Counts {
  const counts: Counts = {}
  let markers = 0
  // An interrupted call has a second line, `<... read resumed>`, which does not match.
  for (const [, thread = '', name = ''] of trace.matchAll(/^(\d+) +(\w+)\(/gm)) {
    if (name === MARKER) markers++
    else if (markers === 1 && threads.has(thread)) add(counts, name, 1)
  }
  if (markers !== 2) throw new Error(`the trace has ${markers} calls of ${MARKER} instead of 2`)
  return counts
}
