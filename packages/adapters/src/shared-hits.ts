/**
 * Counts hits with few writes. A hit is written at once, unless a write of its counter is in flight. The hits that arrive meanwhile share
 * the next write, and each gets its own count, in call order. A write can also count later hits in advance (hit-blocks.ts).
 *
 * Ann's counter `rate-limit/ann` is at 4, and three of her requests arrive together. The first is written alone, and gets the count 5. The
 * other two wait for it, share one increment by 2, and get 6 and 7.
 */
import type { CallOptions, Namespace, WithTtl } from '@balsa/kv'
import { toTtlMs } from './adapter-store.js'
import { Deadline } from './deadline.js'
import { HitBlocks } from './hit-blocks.js'
import { timingOf } from './store-timing.js'
import { type WaitingCall, WaitingCalls } from './waiting-calls.js'

export interface Hit {
  /** The length of the window, if this hit starts it. */
  readonly windowMs: number
  /** Above 1 only for a limit that never extends its windows. */
  readonly blockSize: number
  /** If it returns a time for the hit's count, the window ends that many ms from now. */
  readonly extensionMs?: ((count: number) => number | null) | undefined
}

type PendingHit = WaitingCall<Hit, WithTtl<number>>

/** A counter that has calls in flight: writes, or the read that checks its block. */
interface BusyCounter {
  readonly keys: Namespace
  readonly key: string
  /** A shared write lasts until the deadline of its last hit, so each hit keeps the timer for its own. Null until a hit waits. */
  waiting: WaitingCalls<Hit, WithTtl<number>> | null
  calls: number
  /** Whether hits were written behind a call that was still in flight. */
  hasOverlap: boolean
  /** Whether a refund was sent behind a write that was still in flight. */
  hasRefund: boolean
}

/** The counter is below zero between the two writes of another instance's late refund. */
const countOf = (before: number, at: number): number => Math.max(1, before + at + 1)

/** Gives each hit its count and its time left, as if it had been written alone. Also returns the window's last extension. */
function windowsOf(hits: readonly PendingHit[], before: number, remainingMs: number) {
  let extendedMs: number | null = null
  const windows = hits.map(({ item: hit }, at): WithTtl<number> => {
    const value = countOf(before, at)
    const extensionMs = hit.extensionMs?.(value) ?? null
    if (extensionMs !== null) extendedMs = toTtlMs(extensionMs)
    return { value, remainingMs: extendedMs ?? remainingMs }
  })
  return { windows, extendedMs: extendedMs as number | null }
}

/** Resolves the hits once the window has its last extension. */
async function extend({ keys, key }: BusyCounter, hits: readonly PendingHit[], before: number, remainingMs: number, deadline: Deadline) {
  const { windows, extendedMs } = windowsOf(hits, before, remainingMs)
  if (extendedMs !== null) await keys.touch(key, extendedMs, deadline.options)
  for (const [at, window] of windows.entries()) hits[at]?.resolve(window)
}

export class SharedHits {
  readonly #busy = new Map<string, BusyCounter>()
  readonly #blocks = new HitBlocks()

  count(keys: Namespace, key: string, hit: Hit, options: CallOptions): Promise<WithTtl<number>> {
    const deadline = new Deadline(options.deadlineMs ?? timingOf(keys).deadlineMs)
    const busy = this.#busy.get(key)
    if (busy !== undefined) return (busy.waiting ??= new WaitingCalls()).add(hit, deadline)
    const needsCheck = hit.blockSize > 1 && this.#blocks.startCheck(key, hit.blockSize)
    const inBlock = needsCheck ? null : this.#fromBlock(key, hit)
    if (inBlock !== null) return Promise.resolve(inBlock)
    const counter: BusyCounter = { keys, key, waiting: null, calls: 0, hasOverlap: false, hasRefund: false }
    this.#busy.set(key, counter)
    if (!needsCheck) return new Promise((resolve, reject) => void this.#write(counter, [{ item: hit, deadline, resolve, reject }]))
    counter.waiting = new WaitingCalls()
    const counting = counter.waiting.add(hit, deadline)
    void this.#checkBlock(counter, deadline)
    return counting
  }

  /** Sends the counter's waiting hits now, so that the store orders them before the next call. */
  flush(key: string): void {
    const counter = this.#busy.get(key)
    if (counter !== undefined) this.#send(counter)
  }

  /** Gives a hit back without a write, if the client's block can take it. Otherwise flushes and returns null, and the caller writes. */
  refundToBlock(key: string): WithTtl<number> | null {
    const inBlock = this.#blocks.refund(key)
    if (inBlock !== null) return inBlock
    this.flush(key)
    this.#blocks.requireCheck(key)
    const counter = this.#busy.get(key)
    if (counter !== undefined) counter.hasRefund = true
    return null
  }

  /** Like `flush`, before a reset: later hits get nothing from the writes so far. */
  forget(key: string): void {
    this.flush(key)
    this.#busy.delete(key)
    this.#blocks.delete(key)
  }

  forgetAll(): void {
    for (const key of this.#busy.keys()) this.forget(key)
    this.#blocks.clear()
  }

  #fromBlock(key: string, { blockSize }: Hit): WithTtl<number> | null {
    return blockSize > 1 ? this.#blocks.take(key) : null
  }

  #send(counter: BusyCounter): void {
    if (counter.waiting === null) return
    for (const pending of counter.waiting.take()) {
      const inBlock = this.#fromBlock(counter.key, pending.item)
      if (inBlock === null) return void this.#write(counter, [pending, ...counter.waiting.take()])
      pending.resolve(inBlock)
    }
  }

  async #checkBlock(counter: BusyCounter, deadline: Deadline): Promise<void> {
    const { keys, key } = counter
    counter.calls += 1
    try {
      const entry = await keys.get(key, deadline.options)
      if (this.#busy.get(key) === counter) this.#blocks.lowerTo(key, Number(entry?.text() ?? 0))
    } catch {
      // The block's counts are still safe to use.
    }
    this.#endCall(counter)
  }

  async #write(counter: BusyCounter, hits: readonly [PendingHit, ...PendingHit[]]): Promise<void> {
    const { keys, key } = counter
    const { windowMs, blockSize } = hits[0].item
    const { deadline } = hits.at(-1) ?? hits[0]
    counter.hasOverlap = counter.calls++ > 0
    counter.hasRefund &&= counter.hasOverlap
    this.#blocks.delete(key)
    const takesBlock = blockSize > hits.length && !counter.hasOverlap && this.#blocks.hasRoom()
    const by = takesBlock ? blockSize : hits.length
    const clock = timingOf(keys)
    const startMs = clock.now()
    try {
      const { value, remainingMs } = await keys.increment(key, by, { ...deadline.options, windowMs: toTtlMs(windowMs) })
      const before = value - by
      if (takesBlock && this.#busy.get(key) === counter) {
        // If a later write has counted hits too, a refund may be for one of those, which may be above the limit. Giving it to this
        // block would admit an extra request, so then the block takes no refunds.
        const lowest = counter.hasOverlap ? value : Math.max(0, before)
        const count = Math.max(0, before + hits.length)
        const hitsUntilCheck = counter.hasRefund ? 0 : value - count
        // Another limit on this counter can replace a longer time left by the window's length.
        this.#blocks.add(key, { count, highest: value, lowest, hitsUntilCheck, clock, endMs: startMs + Math.min(remainingMs, windowMs) })
      }
      if (hits.some(({ item }) => item.extensionMs !== undefined)) await extend(counter, hits, before, remainingMs, deadline)
      else hits.forEach(({ resolve }, at) => resolve({ value: countOf(before, at), remainingMs }))
    } catch (error) {
      for (const { reject } of hits) reject(error)
    }
    this.#endCall(counter)
  }

  #endCall(counter: BusyCounter): void {
    if (--counter.calls === 0) this.#send(counter)
    if (counter.calls === 0 && this.#busy.get(counter.key) === counter) this.#busy.delete(counter.key)
  }
}
