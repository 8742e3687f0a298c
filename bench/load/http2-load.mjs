// @ts-check
/**
 * A minimal cleartext HTTP/2 load generator that sends a different message per call, which h2load cannot do. It uses stateless HPACK,
 * ignores flow control when sending (calls are small, and few are in flight), and opens one large receive window.
 */
import { connect } from 'node:net'
import { Flag, FRAME_HEADER_BYTES, FrameType, PREFACE } from '../../packages/server/dist/transport/http2/frames.js'
import { frame } from '../../tests/process/http2-frame.mjs'

const WINDOW = 2 ** 30
/** Indexes into HPACK's static table (RFC 7541, appendix A). */
const Static = /** @type {const} */ ({ authority: 1, post: 3, path: 4, http: 6, contentType: 31 })

/** Encodes a literal header without indexing. @param {number | string} name @param {string} value shorter than 127 bytes */
function header(name, value) {
  const index = typeof name === 'string' ? [0, name.length, ...Buffer.from(name)] : name < 15 ? [name] : [15, name - 15]
  return Buffer.from([...index, value.length, ...Buffer.from(value)])
}

/** @param {string} path @param {string} authority */
const callHeaders = (path, authority) =>
  Buffer.concat([
    Buffer.from([0x80 | Static.post, 0x80 | Static.http]),
    header(Static.path, path),
    header(Static.authority, authority),
    header(Static.contentType, 'application/grpc'),
    header('te', 'trailers'),
  ])

/**
 * @typedef {object} Load
 * @property {string} endpoint host:port
 * @property {string} path
 * @property {number} connections
 * @property {number} streams calls in flight per connection
 * @property {number} warmUpMs not measured
 * @property {number} forMs
 * @property {() => Buffer} message returns the body of the next call
 */

/**
 * Returns the sorted call latencies in ms. Rejects if the server closes a connection or resets a stream.
 * @param {Load} load @returns {Promise<number[]>}
 */
export async function callOften(load) {
  /** @type {number[]} */
  const times = []
  const fromMs = performance.now() + load.warmUpMs
  const span = { fromMs, untilMs: fromMs + load.forMs }
  await Promise.all(Array.from({ length: load.connections }, () => callOnOne(load, span, times)))
  return times.sort((a, b) => a - b)
}

/** @param {Load} load @param {{ fromMs: number, untilMs: number }} span @param {number[]} times @returns {Promise<void>} */
function callOnOne({ endpoint, path, streams, message }, { fromMs, untilMs }, times) {
  const [host = '', port = ''] = endpoint.split(':')
  const headers = callHeaders(path, endpoint)
  /** The start time of each call in flight, by stream ID. @type {Map<number, number>} */
  const inFlight = new Map()
  let nextStream = 1
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port: Number(port), noDelay: true })
    const fail = (/** @type {string} */ what) => {
      socket.destroy()
      reject(new Error(`${endpoint}: ${what}`))
    }
    const call = () => {
      const stream = nextStream
      nextStream += 2
      inFlight.set(stream, performance.now())
      socket.write(
        Buffer.concat([
          frame(FrameType.HEADERS, Flag.END_HEADERS, stream, headers),
          frame(FrameType.DATA, Flag.END_STREAM, stream, message()),
        ]),
      )
    }
    const answered = (/** @type {number} */ stream) => {
      const nowMs = performance.now()
      const beganMs = inFlight.get(stream) ?? nowMs
      inFlight.delete(stream)
      if (nowMs >= fromMs && nowMs < untilMs) times.push(nowMs - beganMs)
      if (nowMs < untilMs) call()
      else if (inFlight.size === 0) socket.destroy()
    }
    const onFrame = (/** @type {number} */ type, /** @type {number} */ flags, /** @type {number} */ stream, /** @type {Buffer} */ body) => {
      if (type === FrameType.RST_STREAM || type === FrameType.GOAWAY) fail(`frame of type ${type} (${body.toString('hex')})`)
      else if (type === FrameType.SETTINGS || type === FrameType.PING) {
        if ((flags & Flag.ACK) === 0) socket.write(frame(type, Flag.ACK, 0, type === FrameType.PING ? body : Buffer.alloc(0)))
      } else if ((type === FrameType.DATA || type === FrameType.HEADERS) && (flags & Flag.END_STREAM) !== 0) answered(stream)
    }
    let rest = Buffer.alloc(0)
    socket.on('data', (chunk) => {
      rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
      let at = 0
      while (rest.length - at >= FRAME_HEADER_BYTES) {
        const end = at + FRAME_HEADER_BYTES + rest.readUIntBE(at, 3)
        if (end > rest.length) break
        onFrame(rest.readUInt8(at + 3), rest.readUInt8(at + 4), rest.readUInt32BE(at + 5), rest.subarray(at + FRAME_HEADER_BYTES, end))
        at = end
      }
      rest = rest.subarray(at)
    })
    socket.on('error', (error) => fail(error.message))
    socket.on('close', () => (inFlight.size === 0 ? resolve() : fail('the connection has ended')))
    const window = Buffer.alloc(4)
    window.writeUInt32BE(WINDOW)
    socket.write(Buffer.concat([PREFACE, frame(FrameType.SETTINGS, 0, 0, Buffer.alloc(0)), frame(FrameType.WINDOW_UPDATE, 0, 0, window)]))
    for (let at = 0; at < streams; at++) call()
  })
}
