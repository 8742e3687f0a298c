/**
 * A client retries a write that is refused with NO_SPACE, because another member may have space. A full disk refuses only writes that add
 * data. Once it stays full, they are failed if they block a read, or a delete, which may free space or release a lock.
 */
import { addsData } from '@balsa/machine/internal'
import type { BalsaError } from '@balsa/raft'
import { versionOf } from './backend.js'
import { Batch, type Write } from './batch.js'
import type { Call, CallEnvironment } from './call.js'

/** How long NO_SPACE must persist before writes are failed. It outlasts any retry delay, and a handover by a leader whose disk is full. */
const GRACE_MS = 2000
/** After this long without a refusal, the disk may have been freed, so the next refusal gets its grace again. */
const MEMORY_MS = 10_000

export class FullDisk {
  readonly #environment: CallEnvironment
  readonly #retriedWrites: () => readonly Write[]
  readonly #heldCalls: () => readonly Call[]
  /** When the first and the latest of the current series of refusals arrived. */
  #series: { readonly sinceMs: number; heardMs: number; readonly refusal: BalsaError } | null = null
  /** Whether such a series has outlasted its grace, and the cluster has accepted no data since. */
  #staysFull = false
  #isUnblockDue = false

  /** `retriedWrites` returns all writes in their order while one is retried, and `heldCalls` the calls that wait for their turn. */
  constructor(environment: CallEnvironment, retriedWrites: () => readonly Write[], heldCalls: () => readonly Call[]) {
    this.#environment = environment
    this.#retriedWrites = retriedWrites
    this.#heldCalls = heldCalls
  }

  responded(batch: Batch): void {
    this.#staysFull &&= !batch.awaited.some(({ work }) => addsData(work.draft, versionOf(this.#environment.backend)))
  }

  oldestFailed(error: BalsaError | null): void {
    if (error?.code === 'NO_SPACE') {
      const nowMs = this.#environment.clock.now()
      const quietMs = nowMs - (this.#series?.heardMs ?? -Infinity)
      if (this.#series === null || quietMs > GRACE_MS) this.#series = { sinceMs: nowMs, heardMs: nowMs, refusal: error }
      this.#series.heardMs = nowMs
      this.#staysFull = (this.#staysFull && quietMs <= MEMORY_MS) || nowMs - this.#series.sinceMs >= GRACE_MS
    }
    this.#unblock()
  }

  /** Call when a call has begun to wait. */
  unblockSoon(): void {
    if (!this.#staysFull || this.#isUnblockDue) return
    this.#isUnblockDue = true
    this.#environment.clock.defer(this.#unblockDue)
  }

  readonly #unblockDue = (): void => {
    this.#isUnblockDue = false
    this.#unblock()
  }

  #unblock(): void {
    // The latest error may be a redirect, because a client also tries the other members.
    if (!this.#staysFull || this.#series === null || this.#environment.clock.now() - this.#series.heardMs > GRACE_MS) return
    const [{ refusal }, version] = [this.#series, versionOf(this.#environment.backend)]
    let isAwaited = this.#heldCalls().some((call) => awaitsAllWrites(call, version))
    // Go backwards, because a read waits for the last of its writes first.
    for (const write of this.#retriedWrites().toReversed()) {
      const { carrier } = write
      const isRefused = addsData(write.work.draft, version) && !write.hasFallback
      const mustFail = isRefused ? isAwaited || blocksRead(write) : carrier?.lastError?.code === 'NO_SPACE' && blocksRead(write)
      isAwaited ||= !isRefused
      // A write that awaits its response is left until it has been refused too, or its outcome would be unknown.
      const isSent = carrier instanceof Batch && (carrier.stage === 'sent' || carrier.stage === 'probing')
      if (mustFail && !isSent) write.fail(refusal)
    }
  }
}

const blocksRead = ({ ticket }: Call): boolean => [...(ticket?.blocked ?? [])].some(({ kind }) => kind === 'read')

/** Whether a held call is a delete, or a read that waits for a call which has yet to pass through the stream. */
function awaitsAllWrites({ ticket, hasFallback, work }: Call, version: number): boolean {
  if ('draft' in work) return hasFallback || !addsData(work.draft, version)
  let writer = ticket?.blocker ?? null
  if (writer?.phase === 'sent') return false
  // An update's function may return nothing, so the update counts only once it has made its write.
  while (writer?.kind === 'update' && writer.link === null) writer = writer.blocker
  return writer !== null
}
