/**
 * Keeps the target's revision at or above the source's. Each key then gets a higher revision than it had, so fencing tokens keep rising
 * and a compare-and-swap with a revision from the source cannot match a later version.
 */
import { StoreService } from '@balsa/proto/balsa-v1'
import { KVService } from '@balsa/proto/etcdserverpb'
import { BalsaError, type ErrorCode } from '@balsa/raft'
import type { EtcdClient } from '../etcd/etcd-client.js'
import { summarize } from './key-space.js'
import { PROGRESS_KEY } from './progress-record.js'

/** Each raise of the target's revision adds this many extra, so that following the source does not need a raise for every change. */
const HEADROOM = 128
/** A target that cannot bump its revision is raised by one dummy write per revision. This is the largest gap that is closed that way. */
const MAX_PADDING = 1_000_000
/** Errors which mean that BumpRevision is unavailable: the target is etcd or at cluster version 1, or the user is not root. */
const CANNOT_BUMP: ReadonlySet<ErrorCode> = new Set(['UNSUPPORTED', 'INVALID', 'FEATURE_UNAVAILABLE', 'PERMISSION_DENIED'])

export class RevisionFloor {
  readonly #to: EtcdClient
  readonly #ensureRecord: () => Promise<void>
  /** The target has reached at least this revision. */
  #known = 0

  constructor(to: EtcdClient, ensureRecord: () => Promise<void>) {
    this.#to = to
    this.#ensureRecord = ensureRecord
  }

  /** Raises the target's revision above `revision`. Throws ABORTED, or UNSUPPORTED if it is too far behind and cannot be bumped. */
  async reach(revision: number, signal?: AbortSignal): Promise<void> {
    if (this.#known > revision) return
    await this.#refresh()
    if (this.#known > revision) return
    const atLeast = revision + HEADROOM
    try {
      await this.#to.call(StoreService.methods.BumpRevision, { atLeast }, { repeatable: true })
      this.#known = atLeast
    } catch (cause) {
      if (!(cause instanceof BalsaError) || !CANNOT_BUMP.has(cause.code)) throw cause
      if (revision - this.#known <= MAX_PADDING) return this.#pad(revision, signal)
      throw new BalsaError('UNSUPPORTED', `cannot raise the target's revision from ${this.#known} to ${revision}: ${cause.message}`, {
        hint:
          'For Balsa, upgrade all members and log in as root. For etcd, create the target with etcdutl snapshot restore ' +
          `--bump-revision ${atLeast} --mark-compacted. If no client remembers revisions, pass --allow-lower-revisions.`,
        cause,
      })
    }
  }

  /** Raises the revision by rewriting the progress record unchanged. Pending transactions compare its value, so they still succeed. */
  async #pad(revision: number, signal?: AbortSignal): Promise<void> {
    await this.#ensureRecord()
    const touch = () => this.#to.call(KVService.methods.Put, { key: PROGRESS_KEY, ignoreValue: true }, { repeatable: true })
    while (this.#known <= revision) {
      if (signal?.aborted === true) throw new BalsaError('ABORTED', 'the migration was interrupted', { cause: signal.reason })
      await Promise.all(Array.from({ length: HEADROOM }, touch))
      await this.#refresh()
    }
  }

  async #refresh(): Promise<void> {
    this.#known = (await summarize(this.#to, { key: PROGRESS_KEY, rangeEnd: new Uint8Array(0) })).revision
  }
}
