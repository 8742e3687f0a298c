/** Maps etcd's errors to BalsaError. The messages are part of etcd's API: its own clients match on them. */
import { refusalError } from '@balsa/machine/internal'
import { GrpcCode } from '@balsa/proto/grpc-code'
import { BalsaError, type ErrorCode } from '@balsa/raft'
import { type GrpcStatus } from '../grpc/grpc-status.js'

/** etcd errors which guarantee that the request had no effect. */
const TEXTS: ReadonlyMap<string, ErrorCode> = new Map([
  ['etcdserver: key is not provided', 'INVALID'],
  ['etcdserver: key not found', 'KEY_NOT_FOUND'],
  ['etcdserver: too many operations in txn request', 'TOO_MANY_OPERATIONS'],
  ['etcdserver: duplicate key given in txn request', 'DUPLICATE_KEY'],
  ['etcdserver: request is too large', 'TOO_LARGE'],
  ['etcdserver: mvcc: required revision has been compacted', 'COMPACTED'],
  ['etcdserver: mvcc: required revision is a future revision', 'FUTURE_REVISION'],
  ['etcdserver: requested lease not found', 'LEASE_NOT_FOUND'],
  ['etcdserver: lease already exists', 'LEASE_EXISTS'],
  ['etcdserver: too many requests', 'OVERLOADED'],
  ['etcdserver: no leader', 'NO_LEADER'],
  ['etcdserver: rpc not supported for learner', 'UNAVAILABLE'],
  ['etcdserver: not capable', 'UNAVAILABLE'],
  ['etcdserver: user name is empty', 'UNAUTHENTICATED'],
  ['etcdserver: invalid auth token', 'UNAUTHENTICATED'],
  ['etcdserver: authentication failed, invalid user ID or password', 'UNAUTHENTICATED'],
  ['etcdserver: revision of auth store is old', 'UNAUTHENTICATED'],
  ['etcdserver: permission denied', 'PERMISSION_DENIED'],
  ['etcdserver: user name already exists', 'USER_EXISTS'],
  ['etcdserver: user name not found', 'USER_UNKNOWN'],
  ['etcdserver: role name already exists', 'ROLE_EXISTS'],
  ['etcdserver: role name not found', 'ROLE_UNKNOWN'],
  ['etcdserver: role is not granted to the user', 'NOT_GRANTED'],
  ['etcdserver: permission is not granted to the role', 'NOT_GRANTED'],
  ['etcdserver: root user does not exist', 'ROOT_REQUIRED'],
  ['etcdserver: root user does not have root role', 'ROOT_REQUIRED'],
  ['etcdserver: invalid auth management', 'ROOT_REQUIRED'],
])

/** Returns the error code for a watch's cancel reason, or null. The reason may have a prefix, and may lack "etcdserver: ". */
export function refusalIn(reason: string): ErrorCode | null {
  for (const [text, code] of TEXTS) if (reason.includes(text.slice('etcdserver: '.length))) return code
  return null
}

const NO_SPACE = 'etcdserver: mvcc: database space exceeded'

/** gRPC status codes which guarantee that the request had no effect. */
const REFUSALS: ReadonlyMap<number, ErrorCode> = new Map([
  [GrpcCode.INVALID_ARGUMENT, 'INVALID'],
  [GrpcCode.NOT_FOUND, 'INVALID'],
  [GrpcCode.ALREADY_EXISTS, 'INVALID'],
  [GrpcCode.FAILED_PRECONDITION, 'INVALID'],
  [GrpcCode.OUT_OF_RANGE, 'INVALID'],
  [GrpcCode.PERMISSION_DENIED, 'PERMISSION_DENIED'],
  [GrpcCode.UNAUTHENTICATED, 'UNAUTHENTICATED'],
  [GrpcCode.UNIMPLEMENTED, 'UNSUPPORTED'],
])

/** Errors after which a retry, possibly on another server, may succeed. */
const RETRYABLE: ReadonlySet<ErrorCode> = new Set(['UNAVAILABLE', 'NO_LEADER', 'OVERLOADED'])

const UNKNOWN_HINT = 'The etcd API cannot deduplicate writes, so this one is not retried. It may be applied even after a read.'

export const isRetryable = (error: BalsaError): boolean => RETRYABLE.has(error.code)

/**
 * Converts a gRPC status to an error. If `changes` is true, the request is not idempotent, and any status that does not rule out an effect
 * becomes OUTCOME_UNKNOWN. For a read, such a status becomes UNAVAILABLE.
 */
export function errorOfStatus(status: GrpcStatus, endpoint: string, changes: boolean): BalsaError {
  const { code, message, unprocessed } = status
  const text = `${endpoint}: ${message}`
  if (unprocessed) return new BalsaError('UNAVAILABLE', text, { hint: status.hint })
  // Strip a trailing "(...)" before the lookup: a Balsa server appends its limit there if the limit differs from etcd's.
  const named = TEXTS.get(message.replace(/ \(.*\)$/, ''))
  if (named !== undefined) return refusalError(named, text)
  // etcd may apply a write and still report NO_SPACE, if that write exceeds the quota. So a write's outcome is unknown.
  if (message === NO_SPACE) return changes ? unknown(text, new BalsaError('NO_SPACE', text)) : new BalsaError('NO_SPACE', text)
  const refusal = REFUSALS.get(code)
  if (refusal !== undefined) return new BalsaError(refusal, text, { hint: status.hint })
  if (code === GrpcCode.RESOURCE_EXHAUSTED && message.startsWith('grpc: received message larger than max'))
    return new BalsaError('TOO_LARGE', text)
  if (changes) return unknown(text)
  return new BalsaError(code === GrpcCode.RESOURCE_EXHAUSTED ? 'TOO_LARGE' : 'UNAVAILABLE', text)
}

/** The error for an undecodable response. The request was probably executed. */
export function errorOfAnswer(cause: unknown, endpoint: string, changes: boolean): BalsaError {
  const text = `${endpoint} sent a malformed response`
  return changes ? unknown(text, cause) : new BalsaError('MALFORMED', text, { cause })
}

const unknown = (text: string, cause?: unknown): BalsaError =>
  new BalsaError('OUTCOME_UNKNOWN', text, { hint: UNKNOWN_HINT, ...(cause === undefined ? {} : { cause }) })
