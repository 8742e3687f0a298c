/**
 * Version 1 of the key layout of a queue. All keys are under `_jobs/1/QUEUE/`, and values are JSON or plain text.
 *
 * A *line* is a group, the ungrouped jobs with one `coalesce` key, or one job alone. A line with jobs has a *token*, which is either
 * waiting or claimed. Only the worker that holds the token runs the line's first job. A token is named after the job that created it.
 *
 *     job/ID               A {@link JobRecord}, written once. Unless the job is alone, its id starts with `HASH.`, the hash of its line,
 *                          and ends with `_PRIORITY` if it has one.
 *     todo/now/TIME/TOKEN  A waiting {@link Token} that is due whatever the worker's clock says. With a priority, `RANK/` precedes TIME.
 *     todo/at/TIME/TOKEN   A waiting token that is due at TIME.
 *     working/TOKEN        A claimed token. It has no lease: other workers move it back when its worker's key is gone.
 *     line/TOKEN           The token's last place, `now/TIME` or `at/TIME`. A lone job has this key only once its token has moved.
 *     worker/WORKER        A live worker, on its lease. `cancel` writes the id of a running job here.
 *     session/PATH         The number of the current session of the worker or instance at PATH, on the same lease.
 *     key/KIND/N/KEY/ID    Empty. Finds the jobs with a `once` or `coalesce` key of N characters. Workers of 0.4.0 leave it behind.
 *     once/KEY             The id of the job that used this key. It expires after `onceMs`.
 *     pending/\0once/KEY   The id of the unfinished job that has this `once` key. See {@link withOnceGuard}.
 *     pending/KEY          The id of the job that has this `coalesce` key and has not started.
 *     dead/ID              A {@link DeadRecord}. It expires.
 *     schedule             The {@link ScheduleState} of a queue named `cron:NAME`.
 *     schedule/INSTANCE    A live instance's pattern and clock reading, on its lease.
 *     started              The {@link TickData} of the last tick that started after it had waited. It expires.
 *
 * Nested conditions see the state before their transaction, so two additions to an idle group in one transaction create two tokens.
 * The one with the lowest name is valid, and workers drop the others.
 *
 * A full store accepts the marked puts of tokens, lines and workers. It bounds them by their paths (machine/model/worker-writes.ts).
 */
import { JOBS_ROOT } from '@balsa/machine/internal'
import { toBytes } from '../../api/calls/selection.js'
import { asWorkerPut } from '../../api/calls/worker-put.js'
import type { KeyPrefix } from '../../api/views/key-prefix.js'
import type { BytesLike, Condition, KeyValue, Operation, OperationResult, Selection } from '../../api/store-types.js'

export const CRON_PREFIX = 'cron:'
const TIME_DIGITS = 15
export const MAX_TIME_MS: number = 10 ** TIME_DIGITS - 1
export const MAX_PRIORITY: number = 2 ** 21

export interface JobRecord {
  readonly addedMs: number
  readonly dueMs?: number | undefined
  readonly group?: string | undefined
  /** Read it with {@link coalesceOf}. */
  readonly coalesce?: string | undefined
  /** Null if the job has no such key. Absent if 0.4.0 added the job. */
  readonly once?: string | null | undefined
  readonly priority?: number | undefined
  readonly data?: unknown
}

/** A token is the right to run the next job of a group, or one ungrouped job. It records that job's failures, and who has claimed it. */
export interface Token {
  /** The id of the job that the counts belong to. Absent if unknown, because a worker claims a group before it reads the first job. */
  readonly job?: string | undefined
  readonly failures?: number | undefined
  readonly crashes?: number | undefined
  readonly error?: string | undefined
  readonly retryMs?: number | undefined
  /** Set if the job has failed for the last time, but the store was too full for its dead letter. */
  readonly isDead?: true
  /** The priority of the line's first job, as far as the token's last writer knew it. */
  readonly priority?: number | undefined
  /** The create revision and id of the group's last finished job. */
  readonly after?: readonly [number, string] | undefined
  /** Set once the token has been requeued, which creates its `line/` key. */
  readonly moved?: true
  /** The id of the worker that has claimed the token. Absent while the token is waiting. */
  readonly worker?: string | undefined
  readonly startedMs?: number | undefined
}

export interface DeadRecord extends JobRecord, Pick<Token, 'failures' | 'crashes' | 'error'> {
  readonly diedMs: number
}

export interface ScheduleState {
  readonly pattern: string
  readonly timeZone: string
  /** Ticks up to this time have been enqueued or skipped. */
  readonly fromMs: number
  readonly nextMs: number | null
  /** The time of the last enqueued tick. `lastJob` is the id of that tick's job. */
  readonly lastMs: number | null
  readonly lastJob: string | null
  /** How many instances were alive when this state was written. */
  readonly instances: number
  /** The time on which the instances agreed when this state was written. Absent if 0.4.0 wrote it. */
  readonly clockMs?: number
  /** The last tick that was claimed by the write that enqueued it. */
  readonly started?: TickData | undefined
}

/** The payload of a tick's job. */
export interface TickData {
  readonly scheduledAtMs: number
  /** The time of the following tick. Absent if 0.4.0 enqueued the tick. */
  readonly nextMs?: number | null
}

/** A token with its key and mod revision. */
export interface TokenEntry {
  /** The token's key without the queue's prefix. */
  readonly path: string
  readonly name: string
  readonly revision: number
  readonly token: Token
}

const decoder = new TextDecoder()

/** Builds and parses the keys of one queue. A *path* is a key without the queue's prefix. */
export class Layout {
  readonly name: string
  readonly namespace: KeyPrefix | null
  /** Identifies the queue: two layouts have the same id if they produce the same keys. */
  readonly id: string
  readonly #root: string
  readonly #rootBytes: number

  constructor(name: string, namespace: KeyPrefix | null) {
    this.name = name
    this.namespace = namespace
    this.#root = `${JOBS_ROOT}${name}/`
    const bytes = toBytes(this.key(''), 'name')
    this.#rootBytes = bytes.length
    this.id = namespace === null || namespace.join('').length === 0 ? this.#root : bytes.join()
  }

  key(path: string): BytesLike {
    return this.namespace === null ? this.#root + path : this.namespace.join(this.#root + path)
  }

  under(path: string): Selection {
    return { prefix: this.key(path) }
  }

  between(from: string, to: string): Selection {
    return { from: this.key(from), to: this.key(to) }
  }

  pathOf(key: Uint8Array): string {
    return decoder.decode(key.subarray(this.#rootBytes))
  }

  put(path: string, value: string): Operation {
    return { type: 'put', key: this.key(path), value }
  }

  /** Like `put`, for a write with which a worker claims or releases a job, or registers. A full store accepts it. */
  workerPut(path: string, value: string, lease: bigint | 'keep' = 0n): Operation {
    return asWorkerPut({ type: 'put', key: this.key(path), value, lease }, this.#rootBytes)
  }

  delete(path: string): Operation {
    return { type: 'delete', key: this.key(path) }
  }

  read(path: string): Operation {
    return { type: 'range', key: this.key(path) }
  }

  /** Identifies the line of a job or token among all queues. Undefined for a job that is alone. */
  lineOf(id: string): string | undefined {
    const group = groupOf(id)
    return group === '' ? undefined : this.id + group
  }

  /** Returns a condition that the key still has this mod revision. Revision 0 requires that the key does not exist. */
  unchanged(path: string, modRevision: number): Condition {
    return { key: this.key(path), modRevision }
  }

  tokenOf(entry: KeyValue): TokenEntry {
    const path = this.pathOf(entry.key)
    return { path, name: lastPart(path), revision: entry.modRevision, token: recordOf<Token>(entry) ?? {} }
  }
}

/** Parses a value as a JSON object. Returns null if it is not one, for example because another program overwrote it. */
export function recordOf<T>(entry: KeyValue | undefined): T | null {
  if (entry === undefined) return null
  try {
    const value: unknown = JSON.parse(decoder.decode(entry.value))
    return typeof value === 'object' ? (value as T | null) : null
  } catch {
    return null
  }
}

export const when = (compare: readonly Condition[], success: readonly Operation[], failure: readonly Operation[] = []): Operation => ({
  type: 'transaction',
  compare,
  success,
  failure,
})

export const entriesIn = (result: OperationResult | undefined): readonly KeyValue[] => (result?.type === 'range' ? result.entries : [])
export const resultsIn = (result: OperationResult | undefined): readonly OperationResult[] =>
  result?.type === 'transaction' ? result.results : []
export const succeeded = (result: OperationResult | undefined): boolean => result?.type === 'transaction' && result.succeeded

export const lastPart = (path: string): string => path.slice(path.lastIndexOf('/') + 1)

/** Returns the exclusive end of the range of paths that start with `prefix`. `prefix` must end in an ASCII character. */
export const endOf = (prefix: string): string => prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1)

const digitsOf = (value: number): string => String(Math.min(MAX_TIME_MS, Math.max(0, Math.ceil(value)))).padStart(TIME_DIGITS, '0')

/** A rank sorts before all times if the priority is negative, and otherwise after them. 0.4.0 reads it as a time in the far future. */
const rankOf = (priority: number): string => (priority === 0 ? '' : `${priority < 0 ? '+' : ''}9${digitsOf(MAX_PRIORITY + priority)}/`)

/** Returns the place of a token that is due at `dueMs`, or else at once. */
export const placeOf = (nowMs: number, dueMs: number | undefined, priority = 0): string =>
  dueMs === undefined ? `now/${rankOf(priority)}${digitsOf(nowMs)}` : `at/${digitsOf(dueMs)}`

export const firstPlaceOf = ({ addedMs, dueMs, priority }: JobRecord): string => placeOf(addedMs, dueMs, priority)

/** Extracts the time from the path of a waiting token. */
export const timeOf = (path: string): number => Number(path.split('/').at(-2)) || 0

export type KeyKind = 'once' | 'coalesce'

/** Returns the path that names the job against which additions with this key are de-duplicated. */
export const holderPath = (kind: KeyKind, key: string): string => `${kind === 'once' ? 'once' : 'pending'}/${key}`

const guardKey = (once: string): string => `\0once/${once}`

/** Returns the path of the guard, which keeps a `once` key taken until its job ends. */
export const guardPath = (once: string): string => holderPath('coalesce', guardKey(once))

/**
 * Releases 0.4.0 and 0.5.0 do not know guards, and one that they left behind would keep its key taken. So the record names the guard as its
 * `coalesce` key, which they free when they start or cancel the job. If the job has a real one, `add` removes the guard that they leave.
 */
export const withOnceGuard = (record: JobRecord): JobRecord =>
  typeof record.once === 'string' && record.coalesce === undefined ? { ...record, coalesce: guardKey(record.once) } : record

/** Returns the `coalesce` key with which the job was added. */
export const coalesceOf = ({ once, coalesce }: JobRecord): string | undefined =>
  typeof once === 'string' && coalesce === guardKey(once) ? undefined : coalesce

/** Returns the paths that an addition with the keys of this record requires to be free. */
export function holderPaths(record: JobRecord): string[] {
  const { once } = record
  const coalesce = coalesceOf(record)
  const paths = typeof once === 'string' ? [guardPath(once), holderPath('once', once)] : []
  return typeof coalesce === 'string' ? [...paths, holderPath('coalesce', coalesce)] : paths
}

export const indexPrefix = (kind: KeyKind, key: string): string => `key/${kind}/${key.length}/${key}/`

export function indexPaths(id: string, record: JobRecord): string[] {
  const { once } = record
  const coalesce = coalesceOf(record)
  const paths = typeof once === 'string' ? [indexPrefix('once', once) + id] : []
  if (typeof coalesce === 'string') paths.push(indexPrefix('coalesce', coalesce) + id)
  return paths
}

/** Returns the `HASH.` prefix of a job id or token name, or '' if the job has no group. */
export const groupOf = (id: string): string => id.slice(0, id.indexOf('.') + 1)

export function hashOf(text: string, seed = 0): number {
  let hash = 0x811c9dc5 ^ seed
  for (let at = 0; at < text.length; at++) {
    hash = Math.imul(hash ^ text.charCodeAt(at), 0x5bd1e995)
    hash ^= hash >>> 15
  }
  return hash >>> 0
}

/** Returns the `HASH.` prefix for a job's line, or ''. Lines whose 64-bit hashes collide run as one, which keeps the order of both. */
export function linePrefix(record: JobRecord): string {
  const coalesce = coalesceOf(record)
  // No group has this name, because a lone surrogate is refused.
  const line = record.group ?? (coalesce === undefined ? null : `\ud800${coalesce}`)
  return line === null ? '' : `${[0, 0x9e3779b9].map((seed) => hashOf(line, seed).toString(36).padStart(7, '0')).join('')}.`
}

/** Returns the id of a new job. In a line it shows the priority, so that a worker knows that of the next job without reading it. */
export function jobIdOf(record: JobRecord, unique: string): string {
  const line = linePrefix(record)
  return line === '' || record.priority === undefined ? line + unique : `${line}${unique}_${record.priority}`
}

const priorityOf = (id: string): number | undefined => Number(id.split('_')[1]) || undefined

/** Returns the priority of the job that follows another in a line. The ids of 0.5.0 show none, so its jobs pass their own on. */
export const priorityAfter = (id: string, { priority }: JobRecord, nextId: string): number | undefined =>
  priorityOf(nextId) ?? (priorityOf(id) === undefined ? priority : undefined)

/**
 * One step of listing all queues. Returns the name of the queue that `key` belongs to (null if none), and the key at which to continue the
 * listing (null at the end).
 */
export function queueAt(key: Uint8Array | undefined): { readonly name: string | null; readonly next: string | null } {
  const [name = '', ...rest] = decoder.decode(key).slice(JOBS_ROOT.length).split('/')
  // Another program may have written a key that is not UTF-8. End the listing there, because the decoded name cannot be used to skip it.
  if (key === undefined || name.includes('\ufffd')) return { name: null, next: null }
  return rest.length > 0 ? { name, next: endOf(`${JOBS_ROOT}${name}/`) } : { name: null, next: `${JOBS_ROOT}${name}\0` }
}
