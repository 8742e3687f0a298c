import { DEFAULT_TXN_OPERATIONS, MAX_LEASE_TTL_MS, MAX_SESSION_TTL_MS } from '@balsa/kv'
import { BalsaError, checkOptions } from '@balsa/raft'
import { ManagedStore } from '../embedded/managed-store.js'
import { type OpenStoreOptions, requirePositiveLimits } from '../embedded/store-options.js'
import type { MemoryMember } from './memory-member.js'
import { SkippingClock } from './skipping-clock.js'

/** Options of {@link testStore}. */
export type TestStoreOptions = Pick<OpenStoreOptions, 'deadlineMs' | 'maxTxnOperations'>

/** An in-memory store for unit tests, with a clock that the test advances. */
export interface TestStore extends ManagedStore {
  /** The clock on which keys and leases expire. */
  readonly clock: {
    /**
     * Lets `ms` milliseconds pass, and resolves when the keys and leases that ran out are gone. The store keeps renewing the locks and
     * leases that it holds.
     * @throws BalsaError INVALID unless `ms` is a finite number of at least 0; STOPPED if the store is closed.
     */
    advance(ms: number): Promise<void>
  }
}

/**
 * Opens an empty store for a unit test. It has the calls of `openStore`, but lives in memory and uses no files, ports or threads.
 * Keys expire only when the test advances the clock.
 * @throws BalsaError INVALID for bad options.
 * @example
 * const store = await testStore()
 * await store.put('code', '1234', { ttlMs: 60_000 })
 * await store.clock.advance(60_000)
 * console.log(await store.get('code')) // null
 * await store.close()
 */
export async function testStore(options: TestStoreOptions = {}): Promise<TestStore> {
  checkOptions('testStore', options, { deadlineMs: 'number', maxTxnOperations: 'number' })
  requirePositiveLimits('testStore', options)
  const { startMemoryMember } = await import('./memory-member.js')
  const member = await startMemoryMember(options.maxTxnOperations ?? DEFAULT_TXN_OPERATIONS)
  // The caller's side also follows real time. Otherwise a backoff or a lock's `waitMs` would hang the test.
  const caller = new SkippingClock('running')
  const store = new ManagedStore(member, options, { clock: caller, sessionTtlMs: MAX_SESSION_TTL_MS })
  let previous: Promise<unknown> = Promise.resolve()
  const advance = async (ms: number): Promise<void> => {
    if (!(Number.isFinite(ms) && ms >= 0 && ms <= MAX_LEASE_TTL_MS))
      throw new BalsaError('INVALID', `advance: ms must be a number from 0 to ${MAX_LEASE_TTL_MS}, not ${String(ms)}`)
    const passing = previous.then(() => passTime(member, caller, ms))
    previous = passing.catch(() => undefined)
    await passing
  }
  return Object.assign(store, { clock: { advance } })
}

/** Stops at each of the caller's timers, so that renewals are sent in time. */
async function passTime(member: MemoryMember, caller: SkippingClock, ms: number): Promise<void> {
  let leftMs = ms
  await SkippingClock.idle(member.clock, caller)
  do {
    const stepMs = Math.min(leftMs, Math.max(0, Math.ceil(caller.untilNextTimerMs)))
    leftMs -= stepMs
    member.clock.skip(stepMs)
    caller.skip(stepMs)
    await member.expire()
    await SkippingClock.idle(member.clock, caller)
  } while (leftMs > 0)
}
