import { describe, expect, it } from 'vitest'
import { Flag, FrameType } from '../http2/frames.js'
import { frame, Peer, REQUEST } from '../http2/peer.test-support.js'
import { REFUSAL_TIMEOUT_MS, refuse } from './refusal.js'

const BEGIN_MS = 70_000

function refused(fields: readonly string[], end = false): Peer {
  const peer = Peer.greeted({ streamWindowBytes: 20_000 }).tick(BEGIN_MS)
  peer.send(peer.headers(1, { end, fields: [...REQUEST, ...fields] }))
  for (const { stream } of peer.seen) refuse(stream, [':status', '415'], peer.nowMs)
  return peer
}
const data = (bytes: number, flags = 0): Buffer => frame(FrameType.DATA, flags, 1, Buffer.alloc(bytes))
const frameTypes = (peer: Peer): number[] => peer.take().map(({ type }) => type)

describe('the refusal of a request', () => {
  it('reads the announced body before sending a refusal, and does not reset the stream', () => {
    const peer = refused(['content-length', '32000'])
    expect(frameTypes(peer)).toEqual([])
    expect(frameTypes(peer.send(data(16_000)))).toEqual([FrameType.WINDOW_UPDATE])
    expect(frameTypes(peer.send(data(16_000, Flag.END_STREAM)))).toEqual([FrameType.HEADERS])
    expect(peer.connection.openStreams).toBe(0)
  })

  it.each([0, 3])('waits for END_STREAM in a separate frame before it refuses a request with a %i-byte body', (bytes) => {
    const peer = refused(['content-length', String(bytes)])
    expect(frameTypes(peer.send(data(bytes)))).toEqual([])
    expect(frameTypes(peer.send(data(0, Flag.END_STREAM)))).toEqual([FrameType.HEADERS])
  })

  it('sends a refusal at once if the request has no content-length or no body', () => {
    expect(frameTypes(refused([]))).toEqual([FrameType.HEADERS, FrameType.RST_STREAM])
    expect(frameTypes(refused(['content-length', '0'], true))).toEqual([FrameType.HEADERS])
  })

  it('sends a refusal after a timeout if the body arrives too slowly', () => {
    const peer = refused(['content-length', '100'])
    expect(frameTypes(peer.tick(BEGIN_MS + REFUSAL_TIMEOUT_MS - 1).send(data(1)))).toEqual([])
    expect(frameTypes(peer.tick(BEGIN_MS + REFUSAL_TIMEOUT_MS))).toEqual([FrameType.HEADERS, FrameType.RST_STREAM])
    expect(peer.connection.openStreams).toBe(0)
  })
})
