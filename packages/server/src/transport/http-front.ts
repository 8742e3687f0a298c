import type { IncomingMessage, ServerResponse } from 'node:http'

/** Serves another API, such as the JSON gateway, on the same HTTP server. */
export interface HttpFront {
  /** Returns true if it owns the path, and then responds to the request. */
  handle(path: string, query: string, request: IncomingMessage, response: ServerResponse): boolean
}
