/**
 * The messages that groups add to the link between two hosts. All others belong to the list of groups, whose type bytes are below 128.
 *
 *   parcels  200 | (to | from | u8 kind | bytes message)*
 *   mark     201 | u8 lane | the bytes sent in that lane so far
 *   echo     202 | u8 lane | the number in a mark that has arrived
 *
 * Numbers are varints. `to` and `from` are members of one group: a member's id is unique among all groups.
 */
import { ByteReader, ByteWriter } from '@balsa/util/internal'
import { asMemberId, type MemberId } from '../base/types.js'
import { LANES, type Lane } from '../ports/transport.js'

export const LinkMessage = { parcels: 200, mark: 201, echo: 202 } as const

/**
 * `hello` says that a member has opened, and asks for a `welcome`. `goodbye` says that it has closed. `requests` and `responses` are
 * between a member and any host that calls its group (calls/call-messages.ts).
 */
export const ParcelKind = { message: 0, hello: 1, welcome: 2, goodbye: 3, requests: 4, responses: 5 } as const

export interface Parcel {
  readonly to: MemberId
  readonly from: MemberId
  readonly kind: number
  readonly message: Uint8Array
}

/** The most bytes that a parcel adds to its message. */
const PARCEL_HEAD_BYTES = 32

export const parcelBytes = ({ message }: Parcel): number => PARCEL_HEAD_BYTES + message.length

export function encodeParcels(parcels: readonly Parcel[]): Uint8Array {
  const writer = new ByteWriter(parcels.reduce((bytes, parcel) => bytes + parcelBytes(parcel), 1))
  writer.u8(LinkMessage.parcels)
  for (const { to, from, kind, message } of parcels) {
    writer.varint(to)
    writer.varint(from)
    writer.u8(kind)
    writer.bytes(message)
  }
  return writer.view()
}

export function encodeMark(type: number, lane: Lane, position: number): Uint8Array {
  const writer = new ByteWriter(16)
  writer.u8(type)
  writer.u8(LANES.indexOf(lane))
  writer.varint(position)
  return writer.view()
}

export type DecodedLinkMessage =
  | { readonly type: 'parcels'; readonly parcels: readonly Parcel[] }
  | { readonly type: 'mark' | 'echo'; readonly lane: Lane; readonly position: number }

export const isLinkMessage = (bytes: Uint8Array): boolean => (bytes[0] ?? 0) >= LinkMessage.parcels

/** Throws MALFORMED. */
export function decodeLinkMessage(bytes: Uint8Array): DecodedLinkMessage {
  const reader = new ByteReader(bytes, 'message between hosts')
  const type = reader.u8('type')
  if (type > LinkMessage.echo) return reader.fail('type', 'unknown')
  if (type !== LinkMessage.parcels) {
    const lane = LANES[reader.u8('lane')] ?? reader.fail('lane', 'unknown')
    return { type: type === LinkMessage.mark ? 'mark' : 'echo', lane, position: reader.varint('position') }
  }
  const parcels: Parcel[] = []
  while (reader.remaining > 0) {
    const to = asMemberId(reader.varint('to'))
    const from = asMemberId(reader.varint('from'))
    parcels.push({ to, from, kind: reader.u8('kind'), message: reader.bytes('message') })
  }
  return { type: 'parcels', parcels }
}
