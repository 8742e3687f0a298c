const SIGNALS = ['SIGINT', 'SIGTERM'] as const

/** Runs `work` with a signal that aborts on SIGINT or SIGTERM. The abort reason is the signal's name. */
export async function untilInterrupted<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const controller = new AbortController()
  const stop = (name: NodeJS.Signals): void => controller.abort(name)
  for (const signal of SIGNALS) process.once(signal, stop)
  try {
    return await work(controller.signal)
  } finally {
    for (const signal of SIGNALS) process.removeListener(signal, stop)
  }
}
