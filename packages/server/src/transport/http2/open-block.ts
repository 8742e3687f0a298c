import { ByteOutput } from './byte-output.js'
import { calm } from './errors.js'
import type { Http2Limits } from './limits.js'

/** An incomplete header block that is waiting for CONTINUATION frames. No other frame may come in between (RFC 9113 4.3). */
export class OpenBlock {
  readonly streamId: number
  readonly endStream: boolean
  readonly sinceMs: number
  readonly bytes = new ByteOutput()
  readonly #limits: Http2Limits
  #frames = 0

  constructor(streamId: number, endStream: boolean, sinceMs: number, limits: Http2Limits) {
    this.streamId = streamId
    this.endStream = endStream
    this.sinceMs = sinceMs
    this.#limits = limits
  }

  /** Appends a frame's payload. Throws Http2ConnectionError (ENHANCE_YOUR_CALM) if the block has too many frames or bytes. */
  extend(bytes: Buffer, start: number, end: number): void {
    if (++this.#frames > this.#limits.maxHeaderFrames) throw calm('too many CONTINUATION frames')
    if (this.bytes.length + end - start > this.#limits.maxHeaderBlockBytes) throw calm('header block too large')
    this.bytes.append(bytes, start, end)
  }
}
