/** Grants, renews and ends leases inside one batch. leases.ts describes the rules. */
import { invariant } from '@balsa/raft'
import { hasRule } from '@balsa/raft/internal'
import type { TableReader, WriteBatch } from '../backend/backend.js'
import type { Command } from '../model/command.js'
import { LEASES_ENDED_PER_COMMAND, MAX_LEASE_TTL_MS, MIN_LEASE_TTL_MS } from '../model/limits.js'
import type { CommandResult } from '../model/result.js'
import { type Steps, toEnd } from '../scheduling/steps.js'
import type { Counters } from './counters.js'
import { STEP_KEYS } from './execute-txn.js'
import {
  endLease,
  endWholeLease,
  expiryMs,
  fillsRevision,
  isEnough,
  keysOfLease,
  type Lease,
  type LeaseClock,
  leaseOf,
  livingLease,
  overdueLeases,
  setLease,
  type Vanished,
} from './leases.js'
import type { Txn } from './txn.js'
import { BYTES_OF_KEY } from './txn-weight.js'
import type { VersionWriter } from './writer.js'

const leasesIn = ({ success, failure }: Txn): bigint[] =>
  [...success, ...failure].flatMap((operation) => {
    if (operation.type === 'txn') return leasesIn(operation.txn)
    return operation.type === 'put' && operation.lease !== null && operation.lease !== 0n ? [operation.lease] : []
  })

/** The overdue leases that the command's result could report as gone. Their keys must be deleted before it does. */
function overdueNamedBy(tables: TableReader, command: Command | null, timeMs: number): bigint[] {
  if (command === null) return []
  const named = command.type === 'txn' ? leasesIn(command.txn) : 'lease' in command ? [command.lease] : []
  return [...new Set(named)].filter((id) => timeMs > (leaseOf(tables, id)?.deadlineMs ?? timeMs))
}

/** Estimates whether the leases that end with the command are more work than `maxKeys` keys. Affects scheduling only. */
export function endsHeavyLeases(tables: TableReader, command: Command | null, timeMs: number, maxKeys: number): boolean {
  const ending = [...overdueLeases(tables, timeMs, LEASES_ENDED_PER_COMMAND), ...overdueNamedBy(tables, command, timeMs)]
  if (command?.type === 'leaseRevoke') ending.push(command.lease)
  let left = maxKeys
  for (const id of new Set(ending)) {
    const keys = keysOfLease(tables, id, '', left + 1)
    left -= keys.length
    for (const key of keys) {
      if (left >= 0) left -= Math.floor((key.length + (tables.get('current', key)?.length ?? 0)) / BYTES_OF_KEY)
      if (left < 0) return true
    }
  }
  return false
}

export class LeaseWrites {
  readonly #batch: WriteBatch
  readonly #counters: Readonly<Counters>
  readonly #clock: LeaseClock
  readonly #versions: VersionWriter

  constructor(batch: WriteBatch, counters: Readonly<Counters>, clock: LeaseClock, versions: VersionWriter) {
    this.#batch = batch
    this.#counters = counters
    this.#clock = clock
    this.#versions = versions
  }

  /** `wanted` 0n lets the store choose the id. Returns null if the id is taken. */
  grant(wanted: bigint, ttlMs: number, index: number, timeMs: number): Lease | null {
    let id = wanted
    if (id === 0n) for (id = this.#firstId(index); leaseOf(this.#batch, id) !== undefined; ) id += 1n
    const existing = leaseOf(this.#batch, id)
    if (existing !== undefined && !hasRule(this.#counters.cluster.version, 'atomicLeaseExpiry') && timeMs > existing.deadlineMs)
      toEnd(this.#end(existing, timeMs, STEP_KEYS))
    if (leaseOf(this.#batch, id) !== undefined) return null
    const granted = Math.min(MAX_LEASE_TTL_MS, Math.max(MIN_LEASE_TTL_MS, ttlMs))
    return this.#set(id, granted, timeMs + granted)
  }

  /** With an epoch, a positive 63-bit number: a client of an earlier history must not renew or revoke another client's lease. */
  #firstId(index: number): bigint {
    const epoch = this.#counters.cluster.epochs.at(-1)
    return BigInt(index) + (epoch === undefined ? 0n : (1n << 62n) + (BigInt(epoch.id) << 8n))
  }

  keepAlive(id: bigint, timeMs: number): CommandResult {
    const lease = livingLease(this.#batch, id, timeMs)
    if (lease !== undefined) this.#set(id, lease.ttlMs, timeMs + lease.ttlMs)
    return { type: 'leaseKept', lease: id, ttlMs: lease?.ttlMs ?? 0, revision: this.#counters.revision }
  }

  *revoke(id: bigint, timeMs: number, stepKeys: number): Steps<CommandResult> {
    const lease = leaseOf(this.#batch, id)
    if (lease === undefined) return { type: 'refused', code: 'LEASE_NOT_FOUND' }
    const { keys } = yield* this.#end(lease, timeMs, stepKeys)
    return { type: 'leaseRevoked', revision: this.#counters.revision, deleted: keys }
  }

  /** Ends the earliest overdue leases before `command` runs, and from cluster version 2 also those that it names. */
  *expire(command: Command | null, timeMs: number, stepKeys: number): Steps<void> {
    const all = { keys: 0, bytes: 0 }
    const earliest = overdueLeases(this.#batch, timeMs, LEASES_ENDED_PER_COMMAND)
    const named = hasRule(this.#counters.cluster.version, 'atomicLeaseExpiry') ? overdueNamedBy(this.#batch, command, timeMs) : []
    for (const [at, id] of [...earliest, ...named].entries()) {
      if (at < earliest.length ? isEnough(all) : fillsRevision(all)) continue
      const { keys, bytes } = yield* this.#expire(id, timeMs, stepKeys)
      all.keys += keys
      all.bytes += bytes
    }
  }

  /** The grace period is applied here, lease by lease, so that a restart does not have to rewrite all deadlines in one command. */
  *#expire(id: bigint, timeMs: number, stepKeys: number): Steps<Vanished> {
    const lease = leaseOf(this.#batch, id)
    if (lease !== undefined) {
      const deadlineMs = expiryMs(lease, this.#counters.cluster)
      if (timeMs > deadlineMs) return yield* this.#end(lease, timeMs, stepKeys)
      this.#set(id, lease.ttlMs, deadlineMs)
    }
    return { keys: 0, bytes: 0 }
  }

  #set(id: bigint, ttlMs: number, deadlineMs: number): Lease {
    this.#clock.set(deadlineMs)
    return setLease(this.#batch, id, ttlMs, deadlineMs - ttlMs)
  }

  *#end(lease: Lease, timeMs: number, stepKeys: number): Steps<Vanished> {
    const vanished = hasRule(this.#counters.cluster.version, 'atomicLeaseExpiry')
      ? yield* endWholeLease(this.#batch, this.#versions, lease, timeMs, stepKeys)
      : endLease(this.#batch, this.#versions, lease, timeMs)
    this.#clock.changed()
    const { keys } = vanished
    const before = this.#counters.revision
    invariant(this.#versions.finish() === before + (keys > 0 ? 1 : 0), 'a lease takes a revision with its keys', { keys })
    return vanished
  }
}
