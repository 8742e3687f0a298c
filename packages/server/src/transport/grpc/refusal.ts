import type { FlatFields } from '../http2/hpack/decoder.js'
import type { Http2Stream } from '../http2/stream.js'

/** How long a refusal waits for the content of its request. The stream is counted by no limit of calls meanwhile. */
export const REFUSAL_PATIENCE_MS = 5000

/**
 * Answers a request that will not be served. An answer that is whole before its request is followed by RST_STREAM (RFC 9113 8.1), upon
 * which curl 7.88 throws it away and reports "Stream error in the HTTP/2 framing layer". So content whose length was announced is read and
 * dropped first. Clients of gRPC announce none, and may wait for the answer before they go on: they get it at once.
 */
export function refuse(stream: Http2Stream, answer: FlatFields, nowMs: number): void {
  const respond = (): void => stream.respond(answer, false, true)
  if (stream.remoteEnded || stream.bodyLeft < 0) return respond()
  stream.consumer = {
    onData: (_bytes, start, end, last) => (last ? respond() : stream.consumed(end - start)),
    onEnd: respond,
    onTick: (laterMs) => {
      if (laterMs - nowMs >= REFUSAL_PATIENCE_MS) respond()
    },
    onWritable: () => {},
    onClosed: () => {},
  }
}
