/**
 * The calls that a host sends to a member of a group, and their responses. Each is the message of one parcel (link-messages.ts).
 *
 *   requests   stream | sequence |
 *              (ref | u8 position in REQUEST_TYPES | timeoutMs | index | maxStaleMs + 1, or 0 | machineVersion, or 0 | bytes payload)*
 *   responses  boolean leads | appliedIndex | (ref | u8 position in OUTCOME_TYPES | an error, or: index | term | bytes value)*
 *
 * Numbers are varints. An error is encoded as in replica-messages.ts.
 */
import { type BalsaError, ByteReader, ByteWriter } from '@balsa/util/internal'
import type { MessageId } from '../../replica/peers/duplicate-filter.js'
import { readError, writeError } from '../../wire/replica-messages.js'

export const NO_BYTES: Uint8Array = new Uint8Array(0)

/**
 * - `propose`, `proposeOnce`: the payload is a command, for the latter with the header of the caller's session.
 * - `linearizable`, `lease`, `stale`: the payload is a query. A stale read first waits until `index` is applied.
 * - `caughtUp`: succeeds once the member has caught up with a leader. It then waits for `index`, but no longer than its time limit.
 * - `readable`: succeeds once the member can serve a stale read at `index`.
 * - `service`: the payload is for the member's `GroupService`, and the value is its response.
 * - `ping`: succeeds at once if the member is open. It is refused with STOPPED only if the member has failed.
 */
const REQUEST_TYPES = ['propose', 'proposeOnce', 'linearizable', 'lease', 'stale', 'caughtUp', 'readable', 'service', 'ping'] as const

/**
 * - `done`: the value is the result or the answer, and is empty for a wait.
 * - `resultLost`, `forgotten`: the outcomes of a session's command that have no result (session-table.ts).
 * - `thrown`: the value describes what the application's `query` has thrown.
 */
const OUTCOME_TYPES = ['done', 'resultLost', 'forgotten', 'thrown', 'failed'] as const

export interface Request {
  readonly type: (typeof REQUEST_TYPES)[number]
  readonly payload: Uint8Array
  readonly index?: number
  readonly maxStaleMs?: number | undefined
  /** The version that a command needs, if the caller knows it. */
  readonly machineVersion?: number | undefined
  /** What a `service` request does. Only the caller needs that, so it is not sent. */
  readonly effect?: 'command' | 'read' | 'wait'
}

export interface SentRequest {
  readonly ref: number
  readonly timeoutMs: number
  readonly request: Request
}

export interface Served {
  readonly type: Exclude<(typeof OUTCOME_TYPES)[number], 'failed'>
  /** The command's place in the log, or 0. */
  readonly index: number
  readonly term: number
  readonly value: Uint8Array
}

export type Outcome = Served | { readonly type: 'failed'; readonly error: BalsaError }

export interface Response {
  readonly ref: number
  readonly outcome: Outcome
}

/** What a member says of itself when it responds. */
export interface MemberState {
  readonly leads: boolean
  readonly appliedIndex: number
}

const writer = new ByteWriter()

export function encodeRequests({ stream, sequence }: MessageId, requests: readonly SentRequest[]): Uint8Array {
  writer.reset()
  writer.varint(stream)
  writer.varint(sequence)
  for (const { ref, timeoutMs, request } of requests) {
    const { type, index = 0, maxStaleMs = Infinity, machineVersion = 0, payload } = request
    writer.varint(ref)
    writer.u8(REQUEST_TYPES.indexOf(type))
    writer.varint(timeoutMs)
    writer.varint(index)
    writer.varint(maxStaleMs < Number.MAX_SAFE_INTEGER ? Math.floor(maxStaleMs) + 1 : 0)
    writer.varint(machineVersion)
    writer.bytes(payload)
  }
  return writer.detach()
}

/** The payloads are views of `bytes`. Throws MALFORMED. */
export function decodeRequests(bytes: Uint8Array): MessageId & { readonly requests: readonly SentRequest[] } {
  const reader = new ByteReader(bytes, 'calls of a group')
  const stream = reader.varint('stream')
  const sequence = reader.varint('sequence')
  const requests: SentRequest[] = []
  while (reader.remaining > 0) {
    const ref = reader.varint('ref')
    const type = REQUEST_TYPES[reader.u8('type')] ?? reader.fail('type', 'unknown')
    const timeoutMs = reader.varint('timeoutMs')
    const index = reader.varint('index')
    const staleLimit = reader.varint('maxStaleMs')
    const machineVersion = reader.varint('machineVersion') || undefined
    const maxStaleMs = staleLimit === 0 ? undefined : staleLimit - 1
    requests.push({ ref, timeoutMs, request: { type, index, maxStaleMs, machineVersion, payload: reader.bytes('payload') } })
  }
  return { stream, sequence, requests }
}

export function encodeResponses({ leads, appliedIndex }: MemberState, responses: readonly Response[]): Uint8Array {
  writer.reset()
  writer.boolean(leads)
  writer.varint(appliedIndex)
  for (const { ref, outcome } of responses) {
    writer.varint(ref)
    writer.u8(OUTCOME_TYPES.indexOf(outcome.type))
    if (outcome.type === 'failed') {
      writeError(writer, outcome.error)
      continue
    }
    writer.varint(outcome.index)
    writer.varint(outcome.term)
    writer.bytes(outcome.value)
  }
  return writer.detach()
}

/** The values are views of `bytes`. Throws MALFORMED. */
export function decodeResponses(bytes: Uint8Array): MemberState & { readonly responses: readonly Response[] } {
  const reader = new ByteReader(bytes, 'responses of a group')
  const leads = reader.boolean('leads')
  const appliedIndex = reader.varint('appliedIndex')
  const responses: Response[] = []
  while (reader.remaining > 0) {
    const ref = reader.varint('ref')
    const type = OUTCOME_TYPES[reader.u8('type')] ?? reader.fail('type', 'unknown')
    const outcome: Outcome =
      type === 'failed'
        ? { type, error: readError(reader) }
        : { type, index: reader.varint('index'), term: reader.varint('term'), value: reader.bytes('value') }
    responses.push({ ref, outcome })
  }
  return { leads, appliedIndex, responses }
}
