import { asError, Violation } from '../world/violation.js'
import type { Globals } from './trapped-globals.js'

type Subscribe = (event: 'unhandledRejection', listener: (reason: unknown) => void) => unknown

interface NodeGlobals {
  readonly process?: { readonly on: Subscribe; readonly off: Subscribe }
  readonly setImmediate?: (callback: () => void) => unknown
}

/**
 * Runs `work` and returns the first promise rejection that it left unhandled, or null.
 *
 * Node.js reports such rejections only when it returns to the event loop, which a simulated run never does. One event-loop iteration
 * before the run and one after it attribute each rejection to the run that caused it.
 */
export async function unhandledRejectionOf(globals: Globals, work: () => Promise<void>): Promise<Violation | null> {
  const host: NodeGlobals = globals
  const flush = (): Promise<void> => new Promise((resolve) => (host.setImmediate === undefined ? resolve() : host.setImmediate(resolve)))
  const reasons: Error[] = []
  const listener = (reason: unknown): void => void reasons.push(asError(reason))
  await flush()
  host.process?.on('unhandledRejection', listener)
  try {
    await work()
    await flush()
  } finally {
    host.process?.off('unhandledRejection', listener)
  }
  const [first] = reasons
  return first === undefined ? null : new Violation('no-unhandled-rejection', first.stack ?? first.message)
}
