import type { FlatFields } from '../http2/hpack/decoder.js'
import type { Http2Stream } from '../http2/stream.js'

/** How long a refusal waits for the request's body. The stream does not count toward the call limits meanwhile. */
export const REFUSAL_TIMEOUT_MS = 5000

/**
 * Responds to a request that will not be served. If the request has a content-length, its body is read and dropped first. An earlier
 * response would be followed by RST_STREAM (RFC 9113 8.1), and curl 7.88 would discard it with "Stream error in the HTTP/2 framing
 * layer". gRPC clients send no length and may be waiting for the response, so they get it at once.
 */
export function refuse(stream: Http2Stream, answer: FlatFields, nowMs: number): void {
  const respond = (): void => stream.respond(answer, false, true)
  if (stream.remoteEnded || stream.bodyLeft < 0) return respond()
  stream.consumer = {
    onData: (_bytes, start, end, last) => (last ? respond() : stream.consumed(end - start)),
    onEnd: respond,
    onTick: (laterMs) => {
      if (laterMs - nowMs >= REFUSAL_TIMEOUT_MS) respond()
    },
    onWritable: () => {},
    onClosed: () => {},
  }
}
