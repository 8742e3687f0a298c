import { isErrorNamed } from './is-error.js'

/**
 * Every error that leaves Balsa. Three families, so that a caller can decide without knowing the code:
 * - `refused`: definitely not applied; repeating it is safe.
 * - `unknown`: may or may not have been applied.
 * - `fatal`: this node has stopped, or cannot start.
 * Codes are a contract, texts are not.
 */
export type ErrorFamily = 'refused' | 'unknown' | 'fatal'

export const ERROR_FAMILIES = {
  // refused
  /** This member is not the leader. `leaderId` and `leaderAddress` name the leader when it is known; the client retries there. */
  NOT_LEADER: 'refused',
  /** No leader is known: an election is in progress, or a quorum is unreachable. Retry. */
  NO_LEADER: 'refused',
  /** A limit on queued or uncommitted requests was reached. Retry with backoff. */
  OVERLOADED: 'refused',
  /** A key, value, command or message is larger than its limit. */
  TOO_LARGE: 'refused',
  /** An argument is invalid. The same request will always be refused. */
  INVALID: 'refused',
  /** The member is stopping or has stopped, and the request had not been proposed. */
  STOPPED: 'refused',
  /** The caller's AbortSignal fired before the request was proposed. */
  ABORTED: 'refused',
  /** The call timed out before the request was proposed. */
  DEADLINE: 'refused',
  /** Another entry was committed at the index of this proposal, so it can never take effect. */
  SUPERSEDED: 'refused',
  /** A leadership transfer is in progress, and the leader accepts no proposals until it ends. Retry. */
  TRANSFER_IN_PROGRESS: 'refused',
  /** The target of a leadership transfer did not become leader in time. The old leader continues. */
  TRANSFER_FAILED: 'refused',
  /**
   * The session is unknown, or was idle for longer than its TTL. Open a new session; requests that were pending in the
   * old one may or may not have been applied.
   */
  SESSION_EXPIRED: 'refused',
  /** The session holds the maximum number of unacknowledged results. Acknowledge some by raising `firstUnanswered`. */
  SESSION_LIMIT: 'refused',
  /** The sequence number is below `firstUnanswered`: the client has already acknowledged its result. */
  STALE_REQUEST: 'refused',
  /** An earlier write of the session has not been applied yet. The store sends the write again by itself. */
  OUT_OF_ORDER: 'refused',
  /** The condition of a conditional write does not hold. */
  COMPARE_FAILED: 'refused',
  /** The write's fencing token belongs to a lock or leadership that the client has lost. Stop the work that it protects. */
  FENCED: 'refused',
  /** The requested revision or log index has been compacted. */
  COMPACTED: 'refused',
  /** The store has not reached the requested revision. */
  FUTURE_REVISION: 'refused',
  /** A transaction writes the same key twice on one path. */
  DUPLICATE_KEY: 'refused',
  /** A transaction has more compares, or operations in one branch, than the limit. */
  TOO_MANY_OPERATIONS: 'refused',
  /** A put that keeps the current value or lease names a key that does not exist. */
  KEY_NOT_FOUND: 'refused',
  /** The quota is exceeded (delete keys and compact), or a disk is full (deletes work until the reserve is spent). Reads still work. */
  NO_SPACE: 'refused',
  /** The CORRUPT alarm is active. Writes are refused until an operator disarms it. */
  CORRUPT_ALARM: 'refused',
  /** The lease is unknown: never granted, revoked, or expired. */
  LEASE_NOT_FOUND: 'refused',
  /** A lease with this id exists already. */
  LEASE_EXISTS: 'refused',
  /** The client could not renew its lease in time, or the lease was released or revoked. Stop the work that it protects. */
  LEASE_LOST: 'refused',
  /** Authentication is enabled, and the password, certificate or token is missing, wrong or expired. Log in again. */
  UNAUTHENTICATED: 'refused',
  /** None of the user's roles permits the operation. */
  PERMISSION_DENIED: 'refused',
  /** A user with this name already exists. */
  USER_EXISTS: 'refused',
  /** No user has this name. */
  USER_UNKNOWN: 'refused',
  /** A role with this name already exists. */
  ROLE_EXISTS: 'refused',
  /** No role has this name. */
  ROLE_UNKNOWN: 'refused',
  /** The role or permission to revoke was not granted. */
  NOT_GRANTED: 'refused',
  /** Authentication requires the user `root` with the role `root`. Create it before enabling authentication, and keep it. */
  ROOT_REQUIRED: 'refused',
  /** The member cannot be reached, or cannot serve yet. */
  UNAVAILABLE: 'refused',
  /**
   * The endpoint belongs to a different cluster, or the cluster was re-created, restored or rolled back. Discard cached
   * state and connect again.
   */
  CLUSTER_MISMATCH: 'refused',
  /** The two sides have no protocol or cluster version in common. Upgrade the older one. */
  VERSION_MISMATCH: 'refused',
  /** Another membership change is in progress. Retry when it has finished. */
  MEMBERSHIP_PENDING: 'refused',
  /** A member with this id, name or address is in the cluster already. */
  MEMBER_EXISTS: 'refused',
  /** The cluster has no such member. */
  MEMBER_UNKNOWN: 'refused',
  /** This member was removed from the cluster. Its id is never used again: it can come back only as a new member. */
  MEMBER_REMOVED: 'refused',
  /**
   * The change would leave the cluster without a majority of members that are alive and up to date. Repair or replace members first, or
   * force it.
   */
  QUORUM_AT_RISK: 'refused',
  /** A group with this name exists already. */
  GROUP_EXISTS: 'refused',
  /** No group has this name. */
  GROUP_UNKNOWN: 'refused',
  /** The group has no member on this host. The hint names its hosts. */
  GROUP_ELSEWHERE: 'refused',
  /** `recover` cannot use this data directory (it belongs to a witness or learner), or is not needed (a quorum is still running). */
  NOT_RECOVERABLE: 'refused',
  /** The state of this member is older than the read allows. Ask another member, or read linearizably. */
  TOO_STALE: 'refused',
  /** The request is a lease read, but lease reads are disabled. Use a linearizable read. */
  LEASES_OFF: 'refused',
  /** The server does not support the operation; for example, etcd cannot bound the age of a stale read. */
  UNSUPPORTED: 'refused',
  /** The operation needs a higher cluster version or `machineVersion`. Finish upgrading all members, then retry. */
  FEATURE_UNAVAILABLE: 'refused',
  /** Received bytes violate the protocol; the message names the field. The connection is closed. */
  MALFORMED: 'refused',
  // unknown
  /** The leader lost leadership after the proposal. The next leader may commit it or overwrite it. */
  LEADERSHIP_LOST: 'unknown',
  /**
   * No response arrived: the call timed out, the connection broke, or the member stopped after the proposal. Retry in
   * the same session to get the result.
   */
  OUTCOME_UNKNOWN: 'unknown',
  // fatal
  /** Stored data fails its checksum or is inconsistent; the message names the file. */
  CORRUPT: 'fatal',
  /** An fsync failed. The contents of the disk are no longer known, so the member stops. */
  SYNC_FAILED: 'fatal',
  /** No space is left on the device of the data directory. */
  DISK_FULL: 'fatal',
  /** A file operation failed for another reason; see `cause`. */
  IO_ERROR: 'fatal',
  /** An internal assertion failed, because of a bug or faulty memory. Keep the data directory and report it. */
  INVARIANT: 'fatal',
  /** The state machine threw in `apply`, `restore` or `flush`, and the member stops to avoid diverging. A failed `snapshot` is retried. */
  STATE_MACHINE_FAILED: 'fatal',
  /** The data directory is not accessible, or was removed while the member was running. */
  DATA_DIRECTORY: 'fatal',
  /** Another process uses the data directory. */
  LOCKED: 'fatal',
  /** The data directory belongs to another cluster or member. */
  IDENTITY_MISMATCH: 'fatal',
  /** The cluster has removed this member by a committed change. Its data directory is of no further use. */
  REMOVED: 'fatal',
  /** Peers know this member with a different data directory, so its votes and acknowledged entries are lost. Replace the member. */
  DISK_REPLACED: 'fatal',
  /** A segment file in the middle of the log is missing. */
  MISSING_SEGMENT: 'fatal',
  /** The configuration is incomplete or inconsistent. */
  CONFIG: 'fatal',
  /** The data was written by a newer version of Balsa or of the state machine. It is intact: start that version or a later one. */
  NEWER_VERSION: 'fatal',
} as const satisfies Record<string, ErrorFamily>

export type ErrorCode = keyof typeof ERROR_FAMILIES

/** What helps a member whose data are damaged. An older copy of them would have forgotten votes and acknowledged writes. */
export const DAMAGE_HINT =
  'Keep a copy of the whole data directory. Do not restore an older copy: it lacks votes and acknowledged writes. Replace the member: balsactl member replace. If there is no other member, run balsactl doctor --data-dir, and save what is intact with balsactl salvage.'

/** What to do next where nobody knows better. */
const USUAL_HINTS: Readonly<Partial<Record<ErrorCode, string>>> = {
  CORRUPT: DAMAGE_HINT,
  MISSING_SEGMENT: `If the file was only moved, put it back. Otherwise: ${DAMAGE_HINT}`,
  NEWER_VERSION: 'Start the version of Balsa that wrote this data, or a later one.',
  FEATURE_UNAVAILABLE: 'Upgrade all members, and remove --max-cluster-version if it is set.',
  IO_ERROR: 'Check the disk and its mount, then start the member again.',
}

export interface ErrorDetails {
  /** What to do next, in one sentence. */
  readonly hint?: string | undefined
  /** The error that led here. */
  readonly cause?: unknown
  /** Client address of the member that should be asked instead, when it is known. */
  readonly leaderAddress?: string | undefined
  /** Id of that member. */
  readonly leaderId?: number | undefined
  /** Name of that member. */
  readonly leaderName?: string | undefined
}

/**
 * The error type of every Balsa call. Branch on `code` or `family`; messages may change between releases.
 * @example
 * try {
 *   await store.put('key', 'value')
 * } catch (error) {
 *   if (error instanceof BalsaError && error.family === 'refused') console.log('not applied:', error.code)
 *   else throw error
 * }
 */
export class BalsaError extends Error {
  /** `instanceof` also holds for the errors of another copy of Balsa, such as one in a second bundle. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    if (Function.prototype[Symbol.hasInstance].call(this, value)) return true
    return this === BalsaError && isErrorNamed(value, 'BalsaError', 'outcome')
  }

  readonly code: ErrorCode
  readonly family: ErrorFamily
  // Declared only: what is not known is no property, so that a printed error has no lines that say nothing.
  declare readonly hint: string | undefined
  declare readonly leaderAddress: string | undefined
  declare readonly leaderId: number | undefined
  declare readonly leaderName?: string

  constructor(code: ErrorCode, message: string, details: ErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause })
    this.name = 'BalsaError'
    this.code = code
    this.family = ERROR_FAMILIES[code]
    const { hint = USUAL_HINTS[code], leaderAddress, leaderId, leaderName } = details
    if (hint !== undefined) this.hint = hint
    if (leaderAddress !== undefined) this.leaderAddress = leaderAddress
    if (leaderId !== undefined) this.leaderId = leaderId
    if (leaderName !== undefined) this.leaderName = leaderName
  }

  /** `not-applied` only when the operation can never take effect any more. */
  get outcome(): 'not-applied' | 'unknown' {
    return this.family === 'refused' ? 'not-applied' : 'unknown'
  }
}

export const isErrorCode = (value: string): value is ErrorCode => Object.hasOwn(ERROR_FAMILIES, value)

/**
 * Stops the node when its own state contradicts the protocol. Always on: a node that goes on with a broken invariant
 * destroys data. Throws code INVARIANT (fatal) with a dump of `state`.
 */
export function invariant(condition: boolean, message: string, state?: Readonly<Record<string, unknown>>): asserts condition {
  if (condition) return
  const dump = state === undefined ? '' : ` ${JSON.stringify(state)}`
  throw new BalsaError('INVARIANT', `invariant broken: ${message}${dump}`, {
    hint: 'This is a bug in Balsa or memory corruption. Keep the data directory and report it with this message.',
  })
}

/** Makes a switch over a union exhaustive at compile time. */
export function unreachable(value: never): never {
  throw new BalsaError('INVARIANT', `unreachable value ${JSON.stringify(value)}`)
}

/** The text of whatever was thrown: that need not be an Error. */
export const messageOf = (thrown: unknown): string => (thrown instanceof Error ? thrown.message : String(thrown))

/** One word of a command that a hint tells: for a POSIX shell, in quotes where it needs them. */
export const shellWord = (word: string): string => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`)
