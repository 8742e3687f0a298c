/**
 * Tells the save that @fastify/session makes at the end of a request from a save of the application. Both reach a store with the same
 * arguments, and a store cannot reach Fastify's reply, so this reads the call stack. No other file of the session adapters does.
 *
 * Ann's request reads `sessions/ann` and changes nothing, while she logs out in another tab. If the plugin's `onSend` hook calls
 * `session.save`, that is only a renewal, and the logout stands. If the route's handler calls it, the application wants a write, and gets
 * one.
 */
import type { IncomingMessage } from 'node:http'
import { responseOf } from './held-responses.js'

/** The modules of @fastify/session, and those whose only save is the one in its `onSend` hook. */
const PLUGIN = /\/node_modules\/@fastify\/session\//
const PLUGIN_HOOKS = /\/node_modules\/@fastify\/session\/(?:index|lib\/fastifySession)\.js$/
/** Enough stack frames to find the plugin's `session.save` behind a few wrappers of the store. */
const FRAMES_TO_SAVE = 12

/** Returns the files of the calls that have led to `callee`, nearest first, or none if it is not running. */
function callersOf(callee: unknown, count: number): string[] {
  if (typeof callee !== 'function') return []
  const [limit, prepare]: unknown[] = [Error.stackTraceLimit, Reflect.get(Error, 'prepareStackTrace')]
  const trace: { stack?: string | NodeJS.CallSite[] } = {}
  // Unlike an assignment, Reflect.set does not throw with --frozen-intrinsics.
  Reflect.set(Error, 'stackTraceLimit', count)
  Reflect.set(Error, 'prepareStackTrace', (_: unknown, frames: unknown) => frames)
  try {
    Error.captureStackTrace(trace, callee)
    return Array.isArray(trace.stack) ? trace.stack.map((frame) => (frame.getFileName() ?? '').replaceAll('\\', '/')) : []
  } finally {
    Reflect.set(Error, 'stackTraceLimit', limit)
    Reflect.set(Error, 'prepareStackTrace', prepare)
  }
}

/**
 * Early versions of the plugin call the store's `set` directly. The stack shows nothing in a bundle, or after a wrapper of the store has
 * awaited. Any save before the response then counts as the plugin's, so that none undoes a logout.
 */
export function isSavedByPlugin(session: object, store: object, request: IncomingMessage | undefined, isWrapped: boolean): boolean {
  const [caller] = callersOf(Reflect.get(session, 'save'), 1)
  if (PLUGIN_HOOKS.test(caller ?? callersOf(Reflect.get(store, 'set'), 1)[0] ?? '')) return true
  const isHidden = caller === undefined ? isWrapped : !callersOf(isSavedByPlugin, FRAMES_TO_SAVE).some((file) => PLUGIN.test(file))
  if (!isHidden || request === undefined) return false
  const response = responseOf(request)
  // Neither a WebSocket nor a request of `fastify.inject` has a known response.
  return response === undefined ? request.headers.upgrade === undefined : !response.headersSent
}
