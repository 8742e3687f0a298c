import type { IncomingMessage, ServerResponse } from 'node:http'

/** Answers requests of other interfaces on the same server. */
export interface HttpFront {
  /** True = it is one of its paths, and the request will be answered. */
  handle(path: string, query: string, request: IncomingMessage, response: ServerResponse): boolean
}
