/**
 * Inspects the call stack, because Keyv does not tell a shared adapter which instance is calling. Keyv 6 can wrap the adapter in a bridge
 * class that adds the namespace to each key. Such a key looks like a plain key, so the adapter looks for the bridge among its callers.
 *
 * A `set` of `users::ann` from the bridge means the key `ann` in the namespace `users`. From other callers, it is the whole key.
 */

/** The number of stack frames to capture: enough for the adapter's own frames, a subclass and a tracing wrapper. */
const MAX_FRAMES = 10

function synchronousFrames(): NodeJS.CallSite[] {
  // oxlint-disable-next-line typescript/unbound-method -- only saved and restored
  const { prepareStackTrace, stackTraceLimit } = Error
  const trace: { stack?: NodeJS.CallSite[] } = {}
  try {
    Object.assign(Error, { prepareStackTrace: (_error: Error, frames: NodeJS.CallSite[]) => frames, stackTraceLimit: MAX_FRAMES })
    Error.captureStackTrace(trace, synchronousFrames)
    return Array.isArray(trace.stack) ? trace.stack.filter((frame) => !frame.isAsync()) : []
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit })
  }
}

/** The name of the class whose constructor is running. It is read at run time because minifiers rename classes. */
export const classUnderConstruction = (): string | null =>
  synchronousFrames()
    .find((frame) => frame.isConstructor())
    ?.getFunctionName() ?? null

/** Whether a method of the named class is among the callers. */
export const isCalledBy = (className: string): boolean => synchronousFrames().some((frame) => frame.getTypeName() === className)
