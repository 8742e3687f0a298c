/** An fsync up to this duration counts as fast. */
const FAST_MS = 1
/** The disk counts as fast after this many consecutive fast fsyncs. */
const FAST_SYNCS_REQUIRED = 4
/**
 * The most unsynced bytes for which an fsync may block the event loop. That is about one batch from a few hundred callers, who all wait for
 * the fsync anyway. With many more callers, new commands arrive during the fsync, so the loop must stay free.
 */
const SMALL_BYTES = 64 * 1024

/**
 * Decides whether an fsync runs in a thread or blocks the event loop. A thread keeps the loop free, but handing the call over and back adds
 * half the latency and CPU time of a fast fsync. So a caller with nothing else to do, such as a follower, may block, but only for small
 * fsyncs on a fast disk. After one slow fsync, threads are used until the disk has proved fast again.
 */
export class FsyncPolicy {
  readonly #mayWait: () => boolean
  #fastSyncs = 0

  constructor(mayWait: () => boolean) {
    this.#mayWait = mayWait
  }

  shouldBlock(bytes: number): boolean {
    return this.#fastSyncs >= FAST_SYNCS_REQUIRED && bytes <= SMALL_BYTES && this.#mayWait()
  }

  took(bytes: number, durationMs: number): void {
    if (durationMs > FAST_MS) this.#fastSyncs = 0
    else if (bytes <= SMALL_BYTES) this.#fastSyncs += 1
  }
}
