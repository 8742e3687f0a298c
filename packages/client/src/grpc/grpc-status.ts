import { GrpcCode } from '@balsa/proto/grpc-code'
import type { HeaderFields } from './http2.js'

/** How a call ended. */
export interface GrpcStatus {
  readonly code: number
  readonly message: string
  /** True if the server certainly did not process the call. */
  readonly unprocessed: boolean
  /** What to do next, if the server is a Balsa member and has sent advice. */
  readonly hint?: string
}

/** Returns the status in a response's trailers, or null if they have none. */
export function statusOf(fields: HeaderFields): GrpcStatus | null {
  const text = fields['grpc-status']
  if (text === undefined) return null
  const code = /^\d{1,3}$/.test(text) ? Number(text) : GrpcCode.UNKNOWN
  const status = { code, message: decodeMessage(fields['grpc-message'] ?? ''), unprocessed: false }
  const hint = fields['balsa-hint']
  return hint === undefined ? status : { ...status, hint: decodeMessage(hint) }
}

/** Derives a status from a response that is not gRPC. See gRPC's "HTTP to gRPC Status Code Mapping". */
export function statusOfHttp(httpStatus: string): GrpcStatus {
  const message = `the server answered with HTTP status ${httpStatus}, not as gRPC`
  const retryable = ['429', '502', '503', '504'].includes(httpStatus)
  const code = retryable ? GrpcCode.UNAVAILABLE : httpStatus === '404' ? GrpcCode.UNIMPLEMENTED : GrpcCode.UNKNOWN
  return { code, message, unprocessed: false }
}

/** `grpc-message` is percent-encoded UTF-8. Text that cannot be decoded is returned unchanged. */
function decodeMessage(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}
