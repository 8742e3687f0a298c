/**
 * Ends the locks and leaderships of a single node's dead processes. Lease time stands still while the store is closed, and each opening
 * grants a grace period, so a script whose runs are shorter than the TTL would never see such a lock expire.
 */
import { rm, stat } from 'node:fs/promises'
import { isLockLease } from '@balsa/kv/internal'
import type { Member } from '@balsa/server'
import { type LedgerFile, listLedgers, TOUCH_INTERVAL_MS } from './lock-ledger.js'

/** The longest that a sweep delays an opening, for example on a full disk. */
const SWEEP_MS = 5000
const CONCURRENT_LEASES = 256
const LONGEST_TIMER_MS = 3_600_000

export class AbandonedLocks {
  readonly #member: Member
  readonly #isOpen: (token: string) => Promise<boolean>
  #timer: NodeJS.Timeout | undefined
  #sweeping = Promise.resolve()
  #hasStopped = false

  /** `isOpen` tells whether the opening with this token may still be running. */
  constructor(member: Member, isOpen: (token: string) => Promise<boolean>) {
    this.#member = member
    this.#isOpen = isOpen
    void member.stopped.then(() => {
      this.#hasStopped = true
      clearTimeout(this.#timer)
    })
  }

  /** Ends the locks that are due, and sets a timer for the others. After an error they are left to expire, or to the next sweep. */
  sweep(): Promise<void> {
    const untilMs = performance.now() + SWEEP_MS
    this.#sweeping = this.#sweeping.then(() => this.#sweep(untilMs)).catch(() => undefined)
    return this.#sweeping
  }

  async #sweep(untilMs: number): Promise<void> {
    let nextMs = Infinity
    for (const ledger of await listLedgers(this.#member.dataDir)) {
      if (await this.#isOpen(ledger.token)) continue
      const dueMs = await this.#endDue(ledger, untilMs)
      if (dueMs === Infinity) await rm(ledger.path, { force: true })
      nextMs = Math.min(nextMs, dueMs)
    }
    clearTimeout(this.#timer)
    if (nextMs === Infinity || this.#hasStopped) return
    this.#timer = setTimeout(() => void this.sweep(), Math.min(LONGEST_TIMER_MS, Math.max(1, nextMs - Date.now()))).unref()
  }

  /** Returns the wall time at which the next of the ledger's leases is due, or Infinity if none is left. */
  async #endDue(ledger: LedgerFile, untilMs: number): Promise<number> {
    const { store } = this.#member
    const read = { consistency: 'linearizable', patient: true, untilMs } as const
    const renewedMs = (await stat(ledger.path)).mtimeMs + TOUCH_INTERVAL_MS
    let nextMs = Infinity
    const endIfDue = async (lease: bigint): Promise<void> => {
      const { answer } = await store.readWithAge({ type: 'lease', lease, withKeys: false, keysFrom: '' }, read)
      if (answer.lease === null) return
      const dueMs = renewedMs + answer.lease.ttlMs
      if (dueMs > Date.now()) nextMs = Math.min(nextMs, dueMs)
      else await store.execute({ type: 'leaseRevoke', stamp: null, lease }, { untilMs })
    }
    for (let from = ledger.first; ; ) {
      const { answer } = await store.readWithAge({ type: 'leases', from }, read)
      const leases = answer.leases.slice(0, CONCURRENT_LEASES).filter((id) => isLockLease(id) && id < ledger.end)
      await Promise.all(leases.map(endIfDue))
      const last = leases.at(CONCURRENT_LEASES - 1)
      if (last === undefined) return nextMs
      from = last + 1n
    }
  }
}
