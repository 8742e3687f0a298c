import type { Io } from './io.js'

const REDRAW_MS = 500
const CLEAR_LINE = '\r\u001b[K'

/**
 * Shows the progress of `work` on one line of standard error, if that is a terminal. Quick commands show nothing.
 * `work` must write through the `io` that it is given, which clears the line first. `report` sets the detail, such as a count.
 */
export async function withStatusLine<T>(io: Io, label: string, work: (io: Io, report: (detail: string) => void) => Promise<T>): Promise<T> {
  if (io.stderrIsTerminal !== true) return work(io, () => undefined)
  const startMs = performance.now()
  let detail = ''
  let isShown = false
  const clear = (): void => {
    if (isShown) io.err(CLEAR_LINE)
    isShown = false
  }
  const timer = setInterval(() => {
    const line = `${label}${detail} (${Math.floor((performance.now() - startMs) / 1000)} s)`
    io.err(CLEAR_LINE + line.slice(0, (io.columns ?? 80) - 1))
    isShown = true
  }, REDRAW_MS)
  const clearing: Io = {
    ...io,
    out(bytes) {
      if (io.stdoutIsTerminal) clear()
      return io.out(bytes)
    },
    err(text) {
      clear()
      io.err(text)
    },
  }
  try {
    return await work(clearing, (text) => (detail = `: ${text}`))
  } finally {
    clearInterval(timer)
    clear()
  }
}
