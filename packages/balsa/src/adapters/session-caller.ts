/**
 * Tells a library's save at the end of a request from a save of the application. Both reach a store through `session.save`, with the same
 * arguments, so only the call stack shows the difference. An unknown caller, as in a bundle, counts as the application.
 */

/** The modules whose only save is the one at the end of a request. */
const MIDDLEWARE = /\/node_modules\/(?:express-session\/index|@fastify\/session\/(?:index|lib\/fastifySession))\.js$/

/** Returns the file from which the running function `callee` was called, or undefined if it is not running. */
function callerOf(callee: unknown): string | undefined {
  if (typeof callee !== 'function') return undefined
  const [limit, prepare]: unknown[] = [Error.stackTraceLimit, Reflect.get(Error, 'prepareStackTrace')]
  const trace: { stack?: string | NodeJS.CallSite[] } = {}
  // Unlike an assignment, Reflect.set does not throw with --frozen-intrinsics.
  Reflect.set(Error, 'stackTraceLimit', 1)
  Reflect.set(Error, 'prepareStackTrace', (_: unknown, frames: unknown) => frames)
  try {
    Error.captureStackTrace(trace, callee)
    const frame = Array.isArray(trace.stack) ? trace.stack[0] : undefined
    return frame && (frame.getFileName() ?? '')
  } finally {
    Reflect.set(Error, 'stackTraceLimit', limit)
    Reflect.set(Error, 'prepareStackTrace', prepare)
  }
}

/** Must run before the save's first `await`. Early versions of @fastify/session call the store's `set` directly. */
export function isSavedByLibrary(session: object, store: object): boolean {
  const file = callerOf(Reflect.get(session, 'save')) ?? callerOf(Reflect.get(store, 'set'))
  return file !== undefined && MIDDLEWARE.test(file.replaceAll('\\', '/'))
}
