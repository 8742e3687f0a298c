/** Tells a library's save at the end of a request from a save of the application. Both reach a store with the same arguments. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { responseOf } from './held-responses.js'

/** The modules of @fastify/session, and those whose only save is the one in its `onSend` hook. */
const PLUGIN = /\/node_modules\/@fastify\/session\//
const PLUGIN_HOOKS = /\/node_modules\/@fastify\/session\/(?:index|lib\/fastifySession)\.js$/
/** Reaches `session.save` through a few wrappers of the store. */
const FRAMES_TO_SAVE = 12

/** For each watched request, its response from the first `response.end` until the next call of the store, and otherwise null. */
const ending = new WeakMap<IncomingMessage, ServerResponse | null>()

/** Wraps the `response.end` that express-session has installed. */
export function watchEnd(request: IncomingMessage & { readonly res?: ServerResponse | undefined }): void {
  const response = ending.has(request) ? undefined : (responseOf(request) ?? request.res)
  if (typeof response?.end !== 'function') return
  const end = response.end.bind(response)
  let isFirst = true
  ending.set(request, null)
  response.end = (...given: unknown[]) => {
    if (isFirst) ending.set(request, response)
    isFirst = false
    return Reflect.apply(end, response, given) as ServerResponse
  }
}

/**
 * Records a call of the store, and returns whether express-session has made it. Its call is the first after `response.end`, and the
 * response ends only after that call. A wrapper of the store can delay it.
 */
export function takeEndCall(request: IncomingMessage | undefined): boolean {
  if (typeof request !== 'object' || request === null) return false
  watchEnd(request)
  const response = ending.get(request)
  if (!response) return false
  ending.set(request, null)
  return !response.writableEnded
}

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
 * A store cannot reach Fastify's reply, so only the call stack shows who saves. Early versions of the plugin call the store's `set`
 * directly. The stack shows nothing in a bundle, or after a wrapper of the store has awaited. Any save before the response then counts as
 * the plugin's, so that none undoes a logout.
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
