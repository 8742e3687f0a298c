/** A barrier (see outbox.ts) is sent as a peer call with this method and the outbox's stream id. Any response counts as its return. */
import type { PeerCallMessage, CallResponse } from '../../wire/replica-messages.js'

const METHOD = 'balsa.barrier'
const EMPTY = new Uint8Array(0)

export const barrierRequest = (stream: number, sequence: number): PeerCallMessage => ({
  type: 'call',
  stream,
  sequence,
  method: METHOD,
  request: EMPTY,
})

export const isBarrier = ({ method }: PeerCallMessage): boolean => method === METHOD

export const barrierResponse = ({ stream, sequence }: PeerCallMessage): CallResponse => ({
  type: 'callResponse',
  stream,
  sequence,
  response: EMPTY,
})
