import { GrpcCode } from '@balsa/proto/grpc-code'
import type { MetadataEntry } from './metadata.js'

export { GrpcCode }

/** A call's failure status. The message is sent to the client. */
export class GrpcError extends Error {
  readonly code: GrpcCode
  /** The trailers that are sent with the status. */
  readonly trailers: readonly MetadataEntry[]

  constructor(code: GrpcCode, message: string, trailers: readonly MetadataEntry[] = []) {
    super(message)
    this.name = 'GrpcError'
    this.code = code
    this.trailers = trailers
  }
}

/** Encodes `grpc-message`: UTF-8, with `%` and all but printable ASCII percent-encoded (gRPC over HTTP/2, "Responses"). */
export function encodeGrpcMessage(message: string): string {
  if (/^[\x20-\x24\x26-\x7e]*$/.test(message)) return trimmed(message)
  let encoded = ''
  for (const byte of Buffer.from(message, 'utf8')) {
    const plain = byte >= 0x20 && byte <= 0x7e && byte !== 0x25
    encoded += plain ? String.fromCharCode(byte) : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`
  }
  return trimmed(encoded)
}

/** Escapes a space at either end, which RFC 9113 8.2.1 forbids. Escapes only one, because the regex ` +$` takes quadratic time. */
const trimmed = (text: string): string => text.replace(/^ | $/g, '%20')
