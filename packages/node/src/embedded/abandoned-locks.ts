/**
 * Ends the locks and leaderships of a single node's dead processes. Lease time stands still while the store is closed, and each opening
 * grants a grace period, so a script whose runs are shorter than the TTL would never see such a lock expire.
 *
 * For example, `import.mjs` takes the lock `report` with a TTL of 60 s at 12:00:00, and is killed. Its ledger file keeps that time. A run
 * at 12:00:30 leaves the lock alone. A run at 12:01:05 finds the ledger's owner dead and the TTL over, and revokes the lease.
 */
import { rmSync, statSync, utimesSync } from 'node:fs'
import { resolve } from 'node:path'
import { isLockLease } from '@balsa/machine/internal'
import { invariant } from '@balsa/util/internal'
import type { Member } from '@balsa/server'
import { type LedgerFile, listLedgers, TOUCH_INTERVAL_MS } from './lock-ledger.js'

/** The longest that a sweep delays an opening, for example on a full disk. */
const SWEEP_MS = 5000
const CONCURRENT_LEASES = 256
const LONGEST_TIMER_MS = 3_600_000

export class AbandonedLocks {
  readonly #dataDir: string
  /** The leases whose renewals are not in their ledgers yet. */
  readonly #renewed = new Set<bigint>()
  readonly #isOpen: (token: string) => Promise<boolean>
  #timer: NodeJS.Timeout | undefined
  #work = Promise.resolve()
  /** Null until the member has started, and once it has stopped. */
  #member: Member | null = null

  /** `isOpen` tells whether the opening with this token may still be running. */
  constructor(dataDir: string, isOpen: (token: string) => Promise<boolean>) {
    this.#dataDir = resolve(dataDir)
    this.#isOpen = isOpen
  }

  start(member: Member): Promise<void> {
    this.#member = member
    void member.stopped.then(() => {
      this.#member = null
      clearTimeout(this.#timer)
    })
    return this.sweep()
  }

  /** The member records renewals, because any process or client may go on renewing a dead process's lease by its id. */
  readonly onRenewal = (lease: bigint): void => {
    if (!isLockLease(lease)) return
    if (this.#renewed.size === 0) this.#work = this.#work.then(() => this.#recordRenewals()).catch(() => undefined)
    this.#renewed.add(lease)
  }

  #recordRenewals(): void {
    const [leases, now] = [[...this.#renewed], new Date()]
    this.#renewed.clear()
    for (const { path, first, end } of listLedgers(this.#dataDir))
      if (leases.some((lease) => lease >= first && lease < end)) utimesSync(path, now, now)
  }

  /** Ends the locks that are due, and sets a timer for the others. After an error they are left to expire, or to the next sweep. */
  sweep(): Promise<void> {
    const untilMs = performance.now() + SWEEP_MS
    this.#work = this.#work.then(() => this.#sweep(untilMs)).catch(() => undefined)
    return this.#work
  }

  async #sweep(untilMs: number): Promise<void> {
    if (this.#member === null) return
    const { store } = this.#member
    let nextMs = Infinity
    for (const ledger of listLedgers(this.#dataDir)) {
      if (await this.#isOpen(ledger.token)) continue
      const dueMs = await this.#endDue(store, ledger, untilMs)
      if (dueMs === Infinity) rmSync(ledger.path, { force: true })
      nextMs = Math.min(nextMs, dueMs)
    }
    clearTimeout(this.#timer)
    if (nextMs === Infinity || this.#member === null) return
    this.#timer = setTimeout(() => void this.sweep(), Math.min(LONGEST_TIMER_MS, Math.max(1, nextMs - Date.now()))).unref()
  }

  /** Returns the wall time at which the next of the ledger's leases is due, or Infinity if none is left. */
  async #endDue(store: Member['store'], ledger: LedgerFile, untilMs: number): Promise<number> {
    const read = { consistency: 'linearizable', patient: true, untilMs } as const
    const renewedMs = statSync(ledger.path).mtimeMs + TOUCH_INTERVAL_MS
    let nextMs = Infinity
    const endIfDue = async (lease: bigint): Promise<void> => {
      invariant(lease >= ledger.first && lease < ledger.end, "only the leases in a dead opening's ledger are revoked")
      const { answer } = await store.readWithAge({ type: 'lease', lease, withKeys: false, keysFrom: '' }, read)
      if (answer.lease === null) return
      const dueMs = (this.#renewed.has(lease) ? Date.now() : renewedMs) + answer.lease.ttlMs
      if (dueMs > Date.now()) nextMs = Math.min(nextMs, dueMs)
      else await store.execute({ type: 'leaseRevoke', stamp: null, lease }, { untilMs })
    }
    for (let from = ledger.first; ;) {
      const { answer } = await store.readWithAge({ type: 'leases', from }, read)
      const leases = answer.leases.slice(0, CONCURRENT_LEASES).filter((id) => isLockLease(id) && id < ledger.end)
      await Promise.all(leases.map(endIfDue))
      const last = leases.at(CONCURRENT_LEASES - 1)
      if (last === undefined) return nextMs
      from = last + 1n
    }
  }
}
