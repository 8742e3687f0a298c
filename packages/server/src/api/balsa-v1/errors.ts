/**
 * Maps errors to balsa.v1: a gRPC status, the message, and trailers for programs. The trailers are `balsa-code` and `balsa-family`
 * (docs/errors.md), and `balsa-hint`, which is percent-encoded like `grpc-message`.
 */
import { BalsaError, type ErrorCode } from '@balsa/raft'
import { encodeGrpcMessage, GrpcCode, GrpcError } from '../../transport/grpc/status.js'

/** The gRPC status of each refusal. Unlisted refusals are FAILED_PRECONDITION. */
const STATUS: Partial<Record<ErrorCode, GrpcCode>> = {
  INVALID: GrpcCode.INVALID_ARGUMENT,
  TOO_LARGE: GrpcCode.INVALID_ARGUMENT,
  MALFORMED: GrpcCode.INVALID_ARGUMENT,
  DUPLICATE_KEY: GrpcCode.INVALID_ARGUMENT,
  TOO_MANY_OPERATIONS: GrpcCode.INVALID_ARGUMENT,
  KEY_NOT_FOUND: GrpcCode.NOT_FOUND,
  LEASE_NOT_FOUND: GrpcCode.NOT_FOUND,
  LEASE_EXISTS: GrpcCode.ALREADY_EXISTS,
  OVERLOADED: GrpcCode.RESOURCE_EXHAUSTED,
  NO_SPACE: GrpcCode.RESOURCE_EXHAUSTED,
  SESSION_LIMIT: GrpcCode.RESOURCE_EXHAUSTED,
  COMPACTED: GrpcCode.OUT_OF_RANGE,
  FUTURE_REVISION: GrpcCode.OUT_OF_RANGE,
  NOT_LEADER: GrpcCode.UNAVAILABLE,
  NO_LEADER: GrpcCode.UNAVAILABLE,
  STOPPED: GrpcCode.UNAVAILABLE,
  UNAVAILABLE: GrpcCode.UNAVAILABLE,
  SUPERSEDED: GrpcCode.UNAVAILABLE,
  TRANSFER_IN_PROGRESS: GrpcCode.UNAVAILABLE,
  DEADLINE: GrpcCode.DEADLINE_EXCEEDED,
  ABORTED: GrpcCode.CANCELLED,
}

function grpcCodeOf({ code, family }: BalsaError): GrpcCode {
  if (family === 'refused') return STATUS[code] ?? GrpcCode.FAILED_PRECONDITION
  // Do not report UNAVAILABLE, which clients retry automatically. The write may have been applied, so a retry must reuse its request ID.
  if (family === 'unknown') return GrpcCode.UNKNOWN
  return code === 'CORRUPT' ? GrpcCode.DATA_LOSS : GrpcCode.UNAVAILABLE
}

/** Converts a GrpcError from code shared with the etcd API to a BalsaError. Returns null unless it is INVALID_ARGUMENT or UNAVAILABLE. */
function ofCheck({ code, message }: GrpcError): BalsaError | null {
  const text = message.replace(/^etcdserver: /, '')
  if (code === GrpcCode.INVALID_ARGUMENT) return new BalsaError('INVALID', text)
  return code === GrpcCode.UNAVAILABLE ? new BalsaError('UNAVAILABLE', text, { hint: 'Ask another member.' }) : null
}

/** A `catch` handler that rethrows the error as a gRPC status. */
export const rethrow = (error: unknown): never => {
  throw balsaStatus(error)
}

export function balsaStatus(error: unknown): GrpcError {
  if (error instanceof GrpcError) {
    const known = error.trailers.length > 0 ? null : ofCheck(error)
    return known === null ? error : balsaStatus(known)
  }
  if (!(error instanceof BalsaError)) return new GrpcError(GrpcCode.INTERNAL, 'internal error')
  const { code, family, message, hint } = error
  const trailers: (readonly [string, string])[] = [
    ['balsa-code', code],
    ['balsa-family', family],
  ]
  if (hint !== undefined) trailers.push(['balsa-hint', encodeGrpcMessage(hint)])
  return new GrpcError(grpcCodeOf(error), message, trailers)
}
