import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { LANES } from '../ports/transport.js'
import { asMemberId } from '../base/types.js'
import {
  CLIENT_MAGIC,
  commonVersion,
  decodeDialRequest,
  decodePeerHandshake,
  encodeDialRequest,
  encodeHello,
  encodeRefusal,
  encodeReverseHello,
  encodeWelcome,
  PEER_MAGIC,
  PEER_PROTOCOL,
  type PeerHello,
  refusalError,
} from './handshake.js'

const hello: PeerHello = {
  clusterId: 7,
  memberId: asMemberId(1),
  expectedPeer: asMemberId(2),
  lane: 'append',
  protocol: { min: 8, max: 8 },
  clientAddress: '127.0.0.1:2379',
  incarnation: 5,
  peerAddress: '127.0.0.1:2380',
}
const malformed = expect.objectContaining({ code: 'MALFORMED' })

describe('peer handshake', () => {
  it('starts with a magic that distinguishes the peer port from the client port', () => {
    expect(new TextDecoder().decode(PEER_MAGIC)).toBe('BALSAP\0\x01')
    expect(new TextDecoder().decode(CLIENT_MAGIC)).toBe('BALSAC\0\x01')
  })

  it('round-trips hello, welcome and refusal', async () => {
    const id = fc.maxSafeNat().map((value) => Math.max(1, value))
    await fc.assert(
      fc.property(id, id, fc.constantFrom(...LANES), fc.string({ maxLength: 200 }), (clusterId, member, lane, text) => {
        const one = { ...hello, clusterId, memberId: asMemberId(member), lane, incarnation: clusterId, peerAddress: text }
        expect(decodePeerHandshake(encodeHello(one))).toEqual({ type: 'hello', hello: one })
        const welcome = { clusterId, memberId: asMemberId(member), protocol: 1, incarnation: member }
        expect(decodePeerHandshake(encodeWelcome(welcome))).toEqual({ type: 'welcome', welcome })
        const refusal = { code: 'VERSION_MISMATCH', ours: text, theirs: '' } as const
        expect(decodePeerHandshake(encodeRefusal(refusal))).toEqual({ type: 'refusal', refusal })
      }),
    )
  })

  it('round-trips a dial request and a reverse hello', () => {
    expect(LANES.map((lane) => decodeDialRequest(encodeDialRequest(lane)))).toEqual(LANES)
    expect([Uint8Array.of(6), Uint8Array.of(7), Uint8Array.of(7, 3)].map(decodeDialRequest)).toEqual([null, null, null])
    expect(decodePeerHandshake(encodeReverseHello(hello))).toEqual({ type: 'hello', hello, isReverse: true })
  })

  it('sends the token and the process id', () => {
    const named = { ...hello, tokenId: 98, processId: 99 }
    expect(decodePeerHandshake(encodeHello(named))).toEqual({ type: 'hello', hello: named })
  })

  it('commonVersion returns the highest version in both ranges, or null', () => {
    expect(commonVersion({ min: 1, max: 3 }, { min: 2, max: 9 })).toBe(3)
    expect(commonVersion({ min: 1, max: 3 }, { min: 4, max: 9 })).toBeNull()
    expect(commonVersion({ min: 4, max: 9 }, { min: 1, max: 3 })).toBeNull()
  })

  it('accepts extra bytes only from a newer version', () => {
    const newer = { ...hello, protocol: { min: 1, max: PEER_PROTOCOL.max + 1 } }
    expect(decodePeerHandshake(Uint8Array.of(...encodeHello(newer), 1, 2, 3))).toEqual({ type: 'hello', hello: newer })
    expect(() => decodePeerHandshake(Uint8Array.of(...encodeHello(hello), 1))).toThrowError(malformed)
  })

  it.each<[string, Uint8Array]>([
    ['nothing', new Uint8Array(0)],
    ['a message before the handshake', Uint8Array.of(4, 1, 2)],
    ['cluster 0', encodeHello({ ...hello, clusterId: 0 })],
    ['incarnation 0', encodeHello({ ...hello, incarnation: 0 })],
    ['member 0', encodeHello({ ...hello, memberId: asMemberId(0) })],
    ['an unknown lane', Uint8Array.of(1, 7, 1, 2, 3, 1, 0, 1, 0)],
    ['a reversed version range', encodeHello({ ...hello, protocol: { min: 2, max: 1 } })],
    ['an unknown refusal', Uint8Array.of(3, 99, 0, 0)],
    ['a truncated welcome', encodeWelcome({ clusterId: 1, memberId: asMemberId(1), protocol: 1, incarnation: 1 }).subarray(0, 3)],
  ])('refuses a malformed handshake: %s', (_name, body) => {
    expect(() => decodePeerHandshake(body)).toThrowError(malformed)
  })

  it('decodes arbitrary bytes or fails with MALFORMED', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (body) => {
        try {
          decodePeerHandshake(body)
        } catch (error) {
          expect(error).toMatchObject({ code: 'MALFORMED' })
        }
      }),
    )
  })

  it("turns a refusal into an error that names both sides' values", () => {
    const error = refusalError({ code: 'CLUSTER_MISMATCH', ours: 'cluster 1', theirs: 'cluster 2' }, asMemberId(3))
    expect(error).toMatchObject({ code: 'CLUSTER_MISMATCH', family: 'refused', hint: expect.stringContaining('--initial-cluster') })
    expect(error.message).toContain('cluster 1')
    expect(error.message).toContain('cluster 2')
  })
})
