import { BalsaError, type ErrorCode } from '@balsa/raft'
import type { RefusalCode } from './result.js'

type Text = readonly [message: string, hint: string | undefined]

/** The message and hint for each refusal of the state machine. */
const TEXTS: Record<RefusalCode, Text> & Partial<Record<ErrorCode, Text>> = {
  INVALID: ['the state machine refused the command as invalid', undefined],
  SESSION_EXPIRED: ['the session has expired or was closed', undefined],
  SESSION_LIMIT: ['the store holds too many results that clients have not acknowledged', undefined],
  STALE_REQUEST: ['the client has already acknowledged the result of this write', undefined],
  FEATURE_UNAVAILABLE: ['the command needs a higher cluster version', undefined],
  COMPARE_FAILED: ['the condition of the write was not met', 'Read the key again, then retry.'],
  FENCED: [
    'write rejected: the lock of its fence is no longer held',
    'Stop the protected work, and acquire the lock again before you continue.',
  ],
  COMPACTED: [
    'the revision has been compacted',
    'Use a later revision, or omit it to read the current state. A compaction to this revision is not needed.',
  ],
  FUTURE_REVISION: ['the store has not reached this revision', 'Use an earlier revision. A read without one returns the current revision.'],
  DUPLICATE_KEY: ['the transaction writes a key twice', 'Write each key at most once per branch.'],
  TOO_MANY_OPERATIONS: ['the transaction has too many conditions or operations', 'Split the transaction, or raise --max-txn-ops.'],
  KEY_NOT_FOUND: ['cannot keep the value or lease of a key that does not exist', 'Create the key with a plain put first.'],
  NO_SPACE: [
    'the storage quota is exceeded: writes that add data are rejected',
    'Delete keys and compact, or raise --quota-backend-bytes (quotaBackendBytes) on all members; `balsactl alarm list` names the member.',
  ],
  CORRUPT_ALARM: [
    'the CORRUPT alarm is active: all writes are rejected',
    'Find out who raised it and why; `balsactl alarm disarm` clears it.',
  ],
  LEASE_NOT_FOUND: ['the lease does not exist, has expired or was revoked', 'Grant a new lease and put its keys again.'],
  LEASE_EXISTS: ['a lease with this id exists already', 'Use another id, or omit it to let the cluster choose.'],
  UNAUTHENTICATED: [
    'authentication is enabled and the credentials are missing, invalid or expired',
    'Pass a user name and password: --user for balsactl, or the login option of connect.',
  ],
  PERMISSION_DENIED: [
    'the user does not have permission for this operation',
    'An administrator can grant it with balsactl role grant and balsactl user grant-role.',
  ],
  OUT_OF_ORDER: ['the write waits for an earlier write of this store', undefined],
  USER_EXISTS: ['the user already exists', undefined],
  USER_UNKNOWN: ['the user does not exist', undefined],
  ROLE_EXISTS: ['the role already exists', undefined],
  ROLE_UNKNOWN: ['the role does not exist', undefined],
  NOT_GRANTED: ['the role or permission was not granted', undefined],
  ROOT_REQUIRED: [
    'authentication requires a user named root with the root role',
    'balsactl user add root && balsactl user grant-role root root',
  ],
  TOO_LARGE: [
    'the value would exceed the size limit, or the command would delete or scan too many keys',
    'Split the value or the transaction, or delete in batches (balsactl del --in-pieces).',
  ],
}

/** Creates the error for a refusal of the state machine. `reason` replaces the default message. */
export function refusalError(code: ErrorCode, reason?: string): BalsaError {
  const [message, hint] = TEXTS[code] ?? [`the state machine refused the command: ${code}`, undefined]
  return new BalsaError(code, reason ?? message, hint === undefined ? {} : { hint })
}
