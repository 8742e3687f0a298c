/**
 * The wire form of a barrier (see outbox.ts): a peer call with the outbox's stream id. Any response returns it, including the UNSUPPORTED
 * of a 0.2.0 leader, so barriers need no new cluster version.
 */
import type { Call, CallResponse } from '../wire/replica-messages.js'

const METHOD = 'balsa.barrier'
const EMPTY = new Uint8Array(0)

export const barrierRequest = (stream: number, sequence: number): Call => ({
  type: 'call',
  stream,
  sequence,
  method: METHOD,
  request: EMPTY,
})

export const isBarrier = ({ method }: Call): boolean => method === METHOD

export const barrierResponse = ({ stream, sequence }: Call): CallResponse => ({ type: 'callResponse', stream, sequence, response: EMPTY })
