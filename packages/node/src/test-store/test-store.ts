import { openGuarded } from '@balsa/host/internal'
import { DEFAULT_TXN_OPERATIONS, MAX_LEASE_TTL_MS, MAX_SESSION_TTL_MS } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { checkOptions } from '@balsa/util/internal'
import { ManagedStore } from '../embedded/managed-store.js'
import { type OpenStoreOptions, requirePositiveLimits } from '../embedded/store-options.js'
import { NODE_JOB_PORTS } from '../jobs/job-ports.js'
import type { MemoryMember } from './memory-member.js'
import { RunningHandlers } from './running-handlers.js'
import { SkippingClock } from './skipping-clock.js'

/** Options of {@link testStore}. */
export interface TestStoreOptions extends Pick<OpenStoreOptions, 'deadlineMs' | 'maxTxnOperations' | 'strictOrder'> {
  /** The initial date and time for schedules and delayed jobs. It moves only with `advance`. Default: the current time. */
  readonly now?: Date | number
}

/** An in-memory store for unit tests, with a clock that the test advances. */
export interface TestStore extends ManagedStore {
  /**
   * Advances time by `ms` milliseconds (default 0). Runs each tick, job and retry that becomes due at its time, and expires keys and
   * leases. Waits up to two real seconds for each handler; after that, time advances while the handler runs.
   * @throws BalsaError INVALID unless `ms` is a finite number of at least 0; STOPPED if the store is closed.
   */
  advance(ms?: number): Promise<void>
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
export function testStore(options: TestStoreOptions = {}): Promise<TestStore> {
  return openGuarded(() => openTestStore(options))
}

async function openTestStore(options: TestStoreOptions): Promise<TestStore> {
  checkOptions('testStore', options, { deadlineMs: 'number', maxTxnOperations: 'number', strictOrder: 'boolean', now: 'any' })
  const { now = Date.now() } = options
  const startMs = typeof now === 'number' ? now : typeof now?.getTime === 'function' ? now.getTime() : Number.NaN
  if (!(startMs >= 0 && startMs < Infinity)) throw new BalsaError('INVALID', 'testStore: now must be a valid Date, or a Unix time in ms')
  requirePositiveLimits('testStore', options)
  const { startMemoryMember } = await import('./memory-member.js')
  const member = await startMemoryMember(options.maxTxnOperations ?? DEFAULT_TXN_OPERATIONS, () => clock.wallMs())
  // The client's clock also follows real time. Otherwise a backoff or a lock's `waitMs` would hang the test.
  const caller = new SkippingClock('running')
  const handlers = new RunningHandlers()
  const clock = Object.assign(caller, { wallMs: () => startMs + caller.skippedMs })
  const jobs = { ...NODE_JOB_PORTS, trackForTest: (handler: Promise<unknown>) => handlers.add(handler) }
  const store = new ManagedStore(member, options, { clock, mirrorClock: member.clock, sessionTtlMs: MAX_SESSION_TTL_MS, jobs })
  let previous: Promise<unknown> = Promise.resolve()
  const advance = async (ms: number): Promise<void> => {
    if (!(Number.isFinite(ms) && ms >= 0 && ms <= MAX_LEASE_TTL_MS))
      throw new BalsaError('INVALID', `advance: ms must be a number from 0 to ${MAX_LEASE_TTL_MS}, not ${String(ms)}`)
    const passing = previous.then(() => passTime(member, caller, handlers, ms))
    previous = passing.catch(() => undefined)
    await passing
  }
  return Object.assign(store, { advance: (ms = 0) => advance(ms), clock: { advance } })
}

/** Advances both clocks by `ms`, pausing at each of the client's timers so that renewals are sent in time. */
async function passTime(member: MemoryMember, caller: SkippingClock, handlers: RunningHandlers, ms: number): Promise<void> {
  const settle = async (): Promise<void> => {
    do await SkippingClock.idle(member.clock, caller)
    while (await handlers.wait())
  }
  let leftMs = ms
  await settle()
  do {
    // Advance at least 1 ms, or this loop might never end. The client's clock also follows real time, so on a busy event loop its next
    // timer can be overdue at every step.
    const stepMs = Math.min(leftMs, Math.max(1, Math.ceil(caller.untilNextTimerMs)))
    leftMs -= stepMs
    member.clock.skip(stepMs)
    caller.skip(stepMs)
    await member.expire()
    await settle()
  } while (leftMs > 0)
}
