import { BalsaError } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { asIndex, asTerm } from '../base/types.js'
import { decodeReplicaMessage, encodeReplicaMessage, type ReplicaMessage } from './replica-messages.js'

const error = new BalsaError('NOT_LEADER', 'not me', { hint: 'Ask b.', leaderId: 2, leaderAddress: 'b:1' })
const forward: ReplicaMessage = {
  type: 'forward',
  term: asTerm(2),
  stream: 3,
  floor: 4,
  commands: [{ sequence: 5, payload: Uint8Array.of(6) }],
}

describe('replica messages', () => {
  it('a forward message encodes to its fixed wire bytes', () => {
    expect([...encodeReplicaMessage(forward)]).toEqual([64, 2, 3, 4, 1, 5, 1, 6])
  })

  it.each<ReplicaMessage>([
    forward,
    { type: 'call', stream: 2 ** 47, sequence: 1, method: 'hash', request: new Uint8Array(20_000).fill(7) },
    { type: 'call', term: asTerm(300), stream: 3, sequence: 1, method: 'hash', request: Uint8Array.of(7) },
    {
      type: 'forwardResponse',
      term: asTerm(2),
      stream: 3,
      outcomes: [asIndex(9), error].map((outcome, sequence) => ({ sequence, outcome })),
    },
    { type: 'callResponse', stream: 1, sequence: 1, response: new Uint8Array(0) },
    { type: 'callResponse', stream: 1, sequence: 1, response: error },
  ])('round-trips $type, and refuses it truncated or extended', (message) => {
    const bytes = encodeReplicaMessage(message)
    encodeReplicaMessage(forward)
    expect(decodeReplicaMessage(bytes)).toEqual(message)
    expect(() => decodeReplicaMessage(bytes.subarray(0, -1))).toThrow(/malformed/)
    expect(() => decodeReplicaMessage(Uint8Array.from([...bytes, 0]))).toThrow(/malformed/)
  })
})
