/** The open mirrors of one store. A write that may change one of them is acknowledged only when that mirror shows it. */
import { type Bounds, boundsOf, type CommandResult, isIn, keyToString, queueKey, type Txn } from '@balsa/machine/internal'
import { checkCall } from '../../api/calls/call-options.js'
import type { Draft } from '../../api/calls/draft.js'
import { isSingle, positive, toBytes, toKeyRange } from '../../api/calls/selection.js'
import type { KeyPrefix } from '../../api/views/key-prefix.js'
import type { CallOptions, Selection } from '../../api/store-types.js'
import type { MirrorEnvironment } from './environment.js'
import { Follower } from './follower.js'
import { ByteMirror } from './mirror.js'
import type { Mirror, MirrorOptions } from './types.js'

const DEFAULT_MAX_BYTES = 64 * 1024 * 1024

export class Mirrors {
  readonly #environment: MirrorEnvironment
  readonly #followers = new Map<Follower, Bounds>()

  constructor(environment: MirrorEnvironment) {
    this.#environment = environment
  }

  /** Opens a mirror. `prefix` is the namespace prefix to add to `selection`, or null. */
  async open(selection: Selection, options: MirrorOptions = {}, prefix: KeyPrefix | null = null): Promise<Mirror> {
    checkCall('mirror', options)
    const { maxStaleMs = Number.POSITIVE_INFINITY, maxBytes = DEFAULT_MAX_BYTES } = options
    const follower = new Follower(this.#environment, {
      selection: prefix?.selection(selection) ?? copyOf(selection),
      prefix,
      maxStaleMs: positive(maxStaleMs, 'maxStaleMs'),
      maxBytes: positive(maxBytes, 'maxBytes'),
    })
    // Register before loading, so that no write is missed: the load covers earlier writes, and later writes wait for this mirror.
    this.#followers.set(follower, boundsOf(follower.range))
    void follower.closed.then(() => this.#followers.delete(follower))
    try {
      await follower.start(options)
    } catch (error) {
      follower.close(null)
      throw error
    }
    return new ByteMirror(follower, this.#environment.mirrorClock)
  }

  /**
   * Returns `value`, the result of a write that began at `startMs`, once the mirrors show the write. The write has already succeeded, so
   * its deadline or signal only ends the wait. A mirror that still lags then refuses reads until it has caught up.
   */
  afterWrite<Value>(value: Value, command: Draft, result: CommandResult, options: CallOptions, startMs: number): Value | Promise<Value> {
    return this.#followers.size === 0 ? value : this.#whenShown(value, command, result, options, startMs)
  }

  #whenShown<Value>(value: Value, command: Draft, result: CommandResult, options: CallOptions, startMs: number): Value | Promise<Value> {
    const revision = revisionOf(result)
    const lagging: Follower[] = []
    for (const [follower, bounds] of this.#followers) {
      if (follower.contents.revision >= revision) continue
      if (command.type === 'leaseRevoke' ? follower.contents.hasLease(command.lease) : mayChange(command, bounds)) lagging.push(follower)
      else if (command.type === 'leaseRevoke') follower.hideLease(command.lease, revision)
    }
    if (lagging.length === 0) return value
    const { clock, defaultDeadlineMs } = this.#environment
    const deadlineMs = startMs + (options.deadlineMs ?? defaultDeadlineMs) - clock.now()
    const limits = options.signal === undefined ? { deadlineMs } : { deadlineMs, signal: options.signal }
    const shown = lagging.map((follower) =>
      follower.reach(revision, 'write', limits).catch(() => {
        follower.requiredRevision = Math.max(follower.requiredRevision, revision)
      }),
    )
    return Promise.all(shown).then(() => value)
  }

  close(): void {
    for (const follower of this.#followers.keys()) follower.close(null)
  }
}

/** Validates and copies a selection, because the mirror keeps it and the caller may reuse the bytes. Throws INVALID. */
function copyOf(selection: Selection): Selection {
  toKeyRange(selection)
  if (isSingle(selection)) return toBytes(selection, 'key')
  if ('prefix' in selection) return { prefix: toBytes(selection.prefix, 'prefix') }
  return { from: toBytes(selection.from, 'from'), to: selection.to === null ? null : toBytes(selection.to, 'to') }
}

function revisionOf(result: CommandResult): number {
  if ('metadata' in result) return result.metadata.modRevision
  return 'revision' in result ? result.revision : 0
}

/** Whether the command targets a key within `bounds`. No-op writes count too, because they reveal the key's state to the caller. */
function mayChange(command: Draft, bounds: Bounds): boolean {
  if (command.type === 'txn') return mayChangeInTxn(command.txn, bounds)
  if (command.type === 'acquire') return isIn(bounds, keyToString(queueKey(command.key, command.lease)))
  return 'key' in command && isIn(bounds, keyToString(command.key))
}

const mayChangeInTxn = ({ success, failure }: Txn, bounds: Bounds): boolean =>
  [...success, ...failure].some((operation) => {
    if (operation.type === 'range') return false
    if (operation.type === 'txn') return mayChangeInTxn(operation.txn, bounds)
    if (operation.type !== 'delete') return isIn(bounds, keyToString(operation.key))
    const deleted = boundsOf(operation)
    return isIn(bounds, deleted.from) || isIn(deleted, bounds.from)
  })
