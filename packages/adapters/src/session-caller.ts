/**
 * Tells the save that express-session makes at the end of a request from a save of the application. Both reach a store with the same
 * arguments, but the library's is the first call of the store after `response.end`.
 *
 * A handler calls `request.session.save()`, and then `response.send('ok')`. The first `set` of `sessions/ann` comes before `response.end`,
 * so it is the application's, and is written. With `resave: true`, a page that changes nothing causes only a `set` inside `response.end`.
 * That one is the library's, and only renews the session.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { responseOf } from './held-responses.js'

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
