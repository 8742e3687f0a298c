/**
 * Waits until a mirror has reached a revision. Events advance the mirror only when its own keys change, so for any other revision it needs
 * proof that no event is missing. A member reports the watch's position on request. With etcd,
 * the client reads the selection's key count and newest put instead, which makes the server scan those keys.
 */
import { BalsaError, type Timer } from '@balsa/raft'
import { offAbort, onAbort } from '@balsa/util/internal'
import type { Selection } from '../../api/store-types.js'
import type { Contents } from './contents.js'
import type { MirrorEnvironment } from './environment.js'

/** The first delay before a progress request is repeated, in case the watch's member had not applied the revision yet. */
const FIRST_RETRY_MS = 5
const MAX_RETRY_MS = 500
/** How long to wait for a write's own event before falling back to a scan. The event normally arrives within this time. */
const EVENT_WAIT_MS = 50

/**
 * The result of a scan: the selection had `count` keys at `revision`, none of them written after `newestPut`. A mirror that has reached
 * `newestPut` holds all of those keys, so if it has exactly `count` keys, it is current at `revision`.
 */
interface Summary {
  readonly revision: number
  readonly newestPut: number
  readonly count: number
}

interface Waiter {
  readonly revision: number
  readonly resolve: () => void
}

export interface CatchUpSource {
  readonly selection: Selection
  readonly contents: Contents
  /** Aborted when the mirror closes. */
  readonly signal: AbortSignal
  requestProgress(): void
}

const aborted = (): BalsaError => new BalsaError('ABORTED', 'the wait for the mirror was aborted')

export class CatchUp {
  readonly #environment: MirrorEnvironment
  readonly #source: CatchUpSource
  readonly #waiters = new Set<Waiter>()
  #summary: Summary | null = null
  #isScanning = false
  #isRequestDue = false
  #retry: Timer | null = null

  constructor(environment: MirrorEnvironment, source: CatchUpSource) {
    this.#environment = environment
    this.#source = source
  }

  /** Resolves when the mirror has reached `revision`. Rejects when `signal` aborts, which it must also do when the mirror closes. */
  reach(revision: number, signal: AbortSignal, cause: 'write' | 'read'): Promise<void> {
    return new Promise((resolve, reject) => {
      if (signal.aborted) throw aborted()
      if (this.#source.contents.revision >= revision) return resolve()
      const abort = (): void => {
        this.#remove(waiter)
        reject(aborted())
      }
      const waiter: Waiter = {
        revision,
        resolve: () => {
          offAbort(signal, abort)
          resolve()
        },
      }
      onAbort(signal, abort)
      this.#waiters.add(waiter)
      if (cause === 'write' && !this.#hasProgressRequests) return this.#retryAfter(EVENT_WAIT_MS)
      this.#requestSoon()
    })
  }

  /** Resolves the waiters whose revision the mirror has reached. Called after the contents have changed. */
  advanced(): void {
    const { contents } = this.#source
    const summary = this.#summary
    if (summary !== null) {
      const isEqual = contents.revision >= summary.newestPut && contents.storedCount === summary.count
      if (isEqual && contents.revision < summary.revision) contents.apply(summary.revision, [])
      if (contents.revision >= summary.revision) this.#summary = null
    }
    for (const waiter of this.#waiters) {
      if (waiter.revision > contents.revision) continue
      this.#remove(waiter)
      waiter.resolve()
    }
  }

  get #hasProgressRequests(): boolean {
    return !this.#environment.commands.isEtcd
  }

  #remove(waiter: Waiter): void {
    this.#waiters.delete(waiter)
    if (this.#waiters.size > 0) return
    this.#retry?.cancel()
    this.#retry = null
  }

  /** Schedules a progress request, which all waiters of one event-loop iteration share. */
  #requestSoon(): void {
    if (this.#isRequestDue) return
    this.#isRequestDue = true
    this.#environment.mirrorClock.defer(() => {
      this.#isRequestDue = false
      this.#request(FIRST_RETRY_MS)
    })
  }

  #request(retryMs: number): void {
    if (this.#waiters.size === 0) return
    this.#retry?.cancel()
    this.#retry = null
    this.#retryAfter(retryMs)
    if (this.#hasProgressRequests) this.#source.requestProgress()
    // Do not scan again while an earlier scan's summary is pending: only watch events are still missing.
    else if (!this.#isScanning && this.#summary === null && this.#source.contents.revision > 0) void this.#scan()
  }

  #retryAfter(delayMs: number): void {
    this.#retry ??= this.#environment.mirrorClock.setTimer(delayMs, () => this.#request(Math.min(2 * delayMs, MAX_RETRY_MS)))
  }

  async #scan(): Promise<void> {
    const { selection, contents, signal } = this.#source
    const newest = { sortBy: 'modRevision', order: 'descending', limit: 1, keysOnly: true, minModRevision: contents.revision + 1 } as const
    this.#isScanning = true
    // Ignore a failed scan: the retry timer repeats it, and the Follower reports permanent errors.
    const page = await this.#environment.store.range(selection, { ...newest, signal }).catch(() => null)
    this.#isScanning = false
    if (page === null || signal.aborted) return
    this.#summary = { revision: page.revision, newestPut: page.entries[0]?.modRevision ?? 0, count: page.count }
    this.advanced()
  }
}
