/**
 * What a host asks of a tenant's member, and its response. Each is the payload of a `service` request (raft/groups/calls).
 *
 *   request   bytes `ProgramId` as a value | u8 position in REQUEST_TYPES | u8 position in PRECAUTIONS | bytes payload
 *             | for a `watch`: string digest | varint version + 1, or 0
 *   response  u8 position in RESPONSE_TYPES | varint position | bytes value
 */
import { ByteReader, ByteWriter } from '@balsa/util/internal'
import type { Seen } from '../queries.js'
import type { Precaution } from '../suspects.js'

/**
 * - `probe`: succeeds once the member can serve the caller's program.
 * - `call`: the payload is a command with the header of the host's session.
 * - `read`: the payload is a `Reading`. `watch`: the same, but the member waits until the value differs from the one that was `Seen`.
 */
const REQUEST_TYPES = ['probe', 'call', 'read', 'watch'] as const
const PRECAUTIONS = [undefined, 'limit', 'lookup'] as const

/**
 * - `returned`, `threw`: the value is that of a `CommandResult`.
 * - `forgotten`: see `SessionOutcome`.
 * - `empty`: the response to a probe, to a `watch` that has seen no change, or to a call whose result is too large to send.
 */
const RESPONSE_TYPES = ['returned', 'threw', 'forgotten', 'empty'] as const

export interface TenantRequest {
  readonly type: (typeof REQUEST_TYPES)[number]
  readonly payload?: Uint8Array
  /** Given if an earlier attempt may have hung or ended a host. */
  readonly precaution?: Precaution | undefined
  readonly seen?: Seen
}

export interface TenantResponse {
  readonly type: (typeof RESPONSE_TYPES)[number]
  /** For a call, a log index that is committed. For a read, the state version. */
  readonly position?: number
  readonly value?: Uint8Array
}

const NO_BYTES = new Uint8Array(0)
const NOTHING_SEEN: Seen = { digest: '', version: -1 }
const writer = new ByteWriter()

export function encodeRequest(
  program: Uint8Array,
  { type, precaution, payload = NO_BYTES, seen = NOTHING_SEEN }: TenantRequest,
): Uint8Array {
  writer.reset()
  writer.bytes(program)
  writer.u8(REQUEST_TYPES.indexOf(type))
  writer.u8(PRECAUTIONS.indexOf(precaution))
  writer.bytes(payload)
  if (type === 'watch') {
    writer.string(seen.digest)
    writer.varint(seen.version + 1)
  }
  return writer.detach()
}

/** Throws MALFORMED. */
export function decodeRequest(bytes: Uint8Array): Required<TenantRequest> & { readonly program: Uint8Array } {
  const reader = new ByteReader(bytes, 'request of a tenant')
  const program = reader.bytes('program')
  const type = REQUEST_TYPES[reader.u8('type')] ?? reader.fail('type', 'unknown')
  const precaution = PRECAUTIONS[reader.u8('precaution')]
  const payload = reader.bytes('payload')
  const seen = type === 'watch' ? { digest: reader.string('digest'), version: reader.varint('version') - 1 } : NOTHING_SEEN
  return { program, type, precaution, payload, seen }
}

export function encodeResponse({ type, position = 0, value = NO_BYTES }: TenantResponse): Uint8Array {
  writer.reset()
  writer.u8(RESPONSE_TYPES.indexOf(type))
  writer.varint(position)
  writer.bytes(value)
  return writer.detach()
}

/** Throws MALFORMED. */
export function decodeResponse(bytes: Uint8Array): Required<TenantResponse> {
  const reader = new ByteReader(bytes, 'response of a tenant')
  return {
    type: RESPONSE_TYPES[reader.u8('type')] ?? reader.fail('type', 'unknown'),
    position: reader.varint('position'),
    value: reader.bytes('value'),
  }
}
