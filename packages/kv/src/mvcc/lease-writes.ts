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
  deleteLease,
  dueMs,
  endLease,
  endWholeLease,
  expiryMs,
  fillsRevision,
  hasKeyLeases,
  isEnough,
  KEY_TIME,
  keysOfLease,
  type Lease,
  type LeaseClock,
  leaseOf,
  leasesInClusterTime,
  livingLease,
  overdueLeases,
  setLease,
  type Deleted,
} from './leases.js'
import { keyRefusal, type Txn } from '../model/txn.js'
import { VALUE_BYTES_PER_UNIT } from './txn-weight.js'
import type { VersionWriter } from './writer.js'
import { type ByteString, keyToString } from '../backend/byte-string.js'
import { isKeyLease, keyLeaseId } from '../model/lease-ids.js'
import { type ClusterState, downtimeOf, isKeyClockSet } from './cluster-state.js'
import { decodeHead } from './record.js'

/** The most leases that a clock command converts to key time, and the most that it ends. All other writes wait for it. */
const LEASES_PER_CLOCK_COMMAND = 65_536

const grantedTtlMs = (ttlMs: number): number => Math.min(MAX_LEASE_TTL_MS, Math.max(MIN_LEASE_TTL_MS, ttlMs))

function leaseOfKey(tables: TableReader, key: ByteString): bigint {
  const stored = tables.get('current', key)
  return stored === undefined ? 0n : decodeHead(stored).lease
}

const keysIn = ({ compares, success, failure }: Txn): Uint8Array[] => [
  ...compares.map(({ key }) => key),
  ...[...success, ...failure].flatMap((operation) => {
    if (operation.type === 'txn') return keysIn(operation.txn)
    return [operation.type === 'range' ? operation.request.key : operation.key]
  }),
]

/** The key leases of the keys that the command names. A write must not revive or increment an expired key. */
function keyLeasesNamedBy(tables: TableReader, command: Command): bigint[] {
  const keys = command.type === 'txn' ? keysIn(command.txn) : 'key' in command ? [command.key] : []
  return keys.map((key) => (keyRefusal(key) === null ? leaseOfKey(tables, keyToString(key)) : 0n)).filter(isKeyLease)
}

const leasesIn = ({ success, failure }: Txn): bigint[] =>
  [...success, ...failure].flatMap((operation) => {
    if (operation.type === 'txn') return leasesIn(operation.txn)
    return operation.type === 'put' && operation.lease !== null && operation.lease !== 0n ? [operation.lease] : []
  })

/** The overdue leases that the command's result could report as gone. Their keys must be deleted before it does. */
function overdueNamedBy(tables: TableReader, command: Command | null, timeMs: number, cluster: ClusterState): bigint[] {
  if (command === null) return []
  const named = command.type === 'txn' ? leasesIn(command.txn) : 'lease' in command ? [command.lease] : []
  const ofKeys = hasRule(cluster.version, 'keyExpiry') && hasKeyLeases(tables) ? keyLeasesNamedBy(tables, command) : []
  return [...new Set([...named, ...ofKeys])].filter((id) => {
    const lease = leaseOf(tables, id)
    return lease !== undefined && timeMs > dueMs(lease, cluster)
  })
}

/** Estimates whether the leases that end with the command are more work than `maxKeys` keys. Affects scheduling only. */
export function endsHeavyLeases(
  tables: TableReader,
  command: Command | null,
  timeMs: number,
  maxKeys: number,
  cluster: ClusterState,
): boolean {
  if (command?.type === 'clock' && hasKeyLeases(tables)) return true
  const ending = overdueLeases(tables, timeMs, LEASES_ENDED_PER_COMMAND, downtimeOf(cluster))
  if (ending.length > 0) ending.push(...overdueNamedBy(tables, command, timeMs, cluster))
  if (command?.type === 'leaseRevoke') ending.push(command.lease)
  let left = maxKeys
  for (const id of new Set(ending)) {
    const keys = keysOfLease(tables, id, '', left + 1)
    left -= keys.length
    for (const key of keys) {
      if (left >= 0) left -= Math.floor((key.length + (tables.get('current', key)?.length ?? 0)) / VALUE_BYTES_PER_UNIT)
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
  /** Key leases that the current command has taken a key from. */
  readonly #replaced: bigint[] = []
  /** How many key lease ids the current command has tried. */
  #drawn = 0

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
    const granted = grantedTtlMs(ttlMs)
    return this.#set(id, granted, timeMs + granted)
  }

  /** With an epoch, a positive 63-bit number: a client of an earlier history must not renew or revoke another client's lease. */
  #firstId(index: number): bigint {
    const epoch = this.#counters.cluster.epochs.at(-1)
    return BigInt(index) + (epoch === undefined ? 0n : (1n << 62n) + (BigInt(epoch.id) << 8n))
  }

  /** The lease for a put of `key` with a TTL. The key's own lease is renewed if its TTL is the same and no other key depends on it. */
  forKey(key: ByteString, wantedTtlMs: number, timeMs: number): bigint {
    const ttlMs = grantedTtlMs(wantedTtlMs)
    const present = this.#versions.leaseOf(key)
    const lease = isKeyLease(present) ? leaseOf(this.#batch, present) : undefined
    if (lease?.ttlMs === ttlMs && keysOfLease(this.#batch, present, '', 2).length === 1)
      return this.#set(present, ttlMs, timeMs + ttlMs, lease).id
    if (lease !== undefined) this.#replaced.push(present)
    return this.#set(this.#freeKeyLease(), ttlMs, timeMs + ttlMs).id
  }

  #freeKeyLease(): bigint {
    const { cluster, revision } = this.#counters
    for (;;) {
      const id = keyLeaseId((cluster.epochs.at(-1)?.id ?? 0) + revision, this.#drawn++)
      if (leaseOf(this.#batch, id) === undefined) return id
    }
  }

  /** Removes the key leases that the command has emptied. Not earlier, because a later put of a transaction may still name one. */
  finishCommand(): void {
    this.#drawn = 0
    for (let id = this.#replaced.pop(); id !== undefined; id = this.#replaced.pop()) {
      const lease = leaseOf(this.#batch, id)
      if (lease === undefined || keysOfLease(this.#batch, id, '', 1).length > 0) continue
      deleteLease(this.#batch, lease)
      this.#clock.removed()
    }
  }

  /** After a clock command: converts key leases to key time, and ends the leases that expired during the downtime. */
  *catchUp(timeMs: number, stepKeys: number): Steps<void> {
    if (!hasKeyLeases(this.#batch)) return
    this.#clock.changed()
    yield* this.#convertToKeyTime(stepKeys)
    const all = { keys: 0, bytes: 0 }
    for (let ended = 0; ended < LEASES_PER_CLOCK_COMMAND; ) {
      const overdue = overdueLeases(this.#batch, timeMs, LEASES_ENDED_PER_COMMAND, downtimeOf(this.#counters.cluster))
      if (overdue.length === 0) return
      for (const id of overdue) {
        const { keys, bytes } = yield* this.#expire(id, timeMs, stepKeys)
        all.keys += keys
        all.bytes += bytes
        if (fillsRevision(all)) return
      }
      ended += overdue.length
      yield
    }
  }

  *#convertToKeyTime(stepKeys: number): Steps<void> {
    let left = LEASES_PER_CLOCK_COMMAND
    for (const page of leasesInClusterTime(this.#batch, stepKeys)) {
      for (const id of page.filter(isKeyLease)) {
        if (left-- === 0) return
        const lease = leaseOf(this.#batch, id)
        invariant(lease !== undefined, 'a deadline belongs to a lease')
        this.#set(id, lease.ttlMs, lease.deadlineMs)
      }
      yield
    }
  }

  keepAlive(id: bigint, timeMs: number): CommandResult {
    const lease = livingLease(this.#batch, id, timeMs, this.#counters.cluster)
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
    const { cluster } = this.#counters
    const earliest = overdueLeases(this.#batch, timeMs, LEASES_ENDED_PER_COMMAND, downtimeOf(cluster))
    const named = hasRule(cluster.version, 'atomicLeaseExpiry') ? overdueNamedBy(this.#batch, command, timeMs, cluster) : []
    for (const [at, id] of [...earliest, ...named].entries()) {
      if (at < earliest.length ? isEnough(all) : fillsRevision(all)) continue
      const { keys, bytes } = yield* this.#expire(id, timeMs, stepKeys)
      all.keys += keys
      all.bytes += bytes
    }
  }

  /** The grace period is applied here, lease by lease, so that a restart does not have to rewrite all deadlines in one command. */
  *#expire(id: bigint, timeMs: number, stepKeys: number): Steps<Deleted> {
    const lease = leaseOf(this.#batch, id)
    if (lease !== undefined) {
      const deadlineMs = expiryMs(lease, this.#counters.cluster)
      if (timeMs > deadlineMs) return yield* this.#end(lease, timeMs, stepKeys)
      this.#set(id, lease.ttlMs, deadlineMs)
    }
    return { keys: 0, bytes: 0 }
  }

  /** `deadlineMs` is in cluster time. */
  #set(id: bigint, ttlMs: number, deadlineMs: number, before?: Lease): Lease {
    this.#clock.set(deadlineMs)
    const { cluster } = this.#counters
    const shiftMs = isKeyLease(id) && isKeyClockSet(cluster) ? KEY_TIME + downtimeOf(cluster) : 0
    return setLease(this.#batch, id, ttlMs, shiftMs + deadlineMs - ttlMs, before)
  }

  *#end(lease: Lease, timeMs: number, stepKeys: number): Steps<Deleted> {
    const deleted = hasRule(this.#counters.cluster.version, 'atomicLeaseExpiry')
      ? yield* endWholeLease(this.#batch, this.#versions, lease, timeMs, stepKeys)
      : endLease(this.#batch, this.#versions, lease, timeMs)
    // A lease with keys left stays, as overdue.
    if (isEnough(deleted)) this.#clock.changed()
    else this.#clock.removed()
    const { keys } = deleted
    const before = this.#counters.revision
    invariant(this.#versions.finish() === before + (keys > 0 ? 1 : 0), 'ending a lease takes one revision if it has keys', { keys })
    return deleted
  }
}
