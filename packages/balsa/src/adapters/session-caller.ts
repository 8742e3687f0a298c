/** Tells a library's save at the end of a request from a save of the application. Both reach a store with the same arguments. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { responseOf } from './held-responses.js'

/** The modules of @fastify/session, and those whose only save is the one in its `onSend` hook. */
const PLUGIN = /\/node_modules\/@fastify\/session\//
const PLUGIN_HOOKS = /\/node_modules\/@fastify\/session\/(?:index|lib\/fastifySession)\.js$/
/** Reaches `session.save` through a few wrappers of the store. */
const FRAMES_TO_SAVE = 12

/** For each watched request, whether its `response.end` is running and has not called the store yet. */
const ending = new WeakMap<IncomingMessage, boolean>()

/** Wraps the `response.end` that express-session has installed. */
export function watchEnd(request: IncomingMessage & { readonly res?: ServerResponse | undefined }): void {
  const response = ending.has(request) ? undefined : (responseOf(request) ?? request.res)
  if (typeof response?.end !== 'function') return
  const end = response.end.bind(response)
  ending.set(request, false)
  response.end = (...given: unknown[]) => {
    ending.set(request, true)
    try {
      return Reflect.apply(end, response, given) as ServerResponse
    } finally {
      ending.set(request, false)
    }
  }
}

/** Records a call of the store, and returns whether express-session has made it: its call is the first inside `response.end`. */
export function takeEndCall(request: IncomingMessage | undefined): boolean {
  if (typeof request !== 'object' || request === null) return false
  watchEnd(request)
  if (ending.get(request) !== true) return false
  ending.set(request, false)
  return true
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
 * directly. In a bundle the stack shows nothing, and any save before the response counts as the plugin's, so that none undoes a logout.
 */
export function isSavedByPlugin(session: object, store: object, request: IncomingMessage | undefined): boolean {
  const [caller] = callersOf(Reflect.get(session, 'save'), 1)
  if (PLUGIN_HOOKS.test(caller ?? callersOf(Reflect.get(store, 'set'), 1)[0] ?? '')) return true
  const isBundled = caller !== undefined && !callersOf(isSavedByPlugin, FRAMES_TO_SAVE).some((file) => PLUGIN.test(file))
  if (!isBundled || request === undefined) return false
  return responseOf(request)?.headersSent === false
}
