import { type ByteString, keyToString } from '../backend/byte-string.js'
import type { Command } from '../model/command.js'
import type { KvQuery } from '../model/kv-queries.js'
import { type Bounds, boundsOf, type KeyRange } from '../model/key-range.js'
import type { Txn, TxnOperation } from '../model/txn.js'
import type { RefusalCode } from '../model/result.js'
import { type AuthState, isRoot, NO_AUTH } from '../model/auth-state.js'
import { covers, type Intervals, lastFrom, merged } from '../model/intervals.js'
import type { TableReader } from '../backend/backend.js'
import { pageOfLeases } from '../mvcc/lease-pages.js'
import { keysOfLease as leasedKeys } from '../mvcc/leases.js'
import { queueKey } from '../model/lease-ids.js'
import { behindPrefix } from '../mvcc/table-keys.js'

/** Whoever asks: the name of a user, '' for the members themselves, null for somebody who has not proved anything. */
export type Principal = string | null

/** The keys of a lease; null = there are too many to look at. */
export type KeysOfLease = (lease: bigint) => readonly ByteString[] | null

interface Rights {
  readonly root: boolean
  readonly read: Intervals
  readonly write: Intervals
}

const NO_RIGHTS: Rights = { root: false, read: [], write: [] }
const ALL_RIGHTS: Rights = { root: true, read: [], write: [] }

/**
 * Says who may do what. One set of rules for all that asks: commands when they are applied (on every member alike, whatever the member that
 * took them knew), reads and watches when they are answered. Each effect needs its right: what is compared or answered is read.
 */
export class Authorizer {
  readonly #state: AuthState
  readonly #rights = new Map<string, Rights>()
  readonly #tables: TableReader | null

  /** `tables`: the applied state, which tells whose keys the listed leases hold. */
  constructor(state: AuthState = NO_AUTH, tables: TableReader | null = null) {
    this.#tables = tables
    this.#state = state
  }

  get enabled(): boolean {
    return this.#state.enabled
  }

  /**
   * Null = it may be done. With tables for `leases`, the rules of cluster version 2 apply: renewing a lease needs write permission on its
   * keys, and a lease may have any number of keys.
   */
  ofCommand(command: Command, leases: KeysOfLease | TableReader): RefusalCode | null {
    // Upkeep is proposed by leaders, never taken from clients.
    if (!this.enabled || command.type === 'advance' || command.type === 'space' || command.type === 'epoch' || command.type === 'clock')
      return null
    const rights = this.#of(command.user ?? null)
    if (rights === null) return 'UNAUTHENTICATED'
    if (rights.root) return null
    const isVersion1 = typeof leases === 'function'
    if (isVersion1 && command.type === 'leaseKeepAlive') return null
    const mayEnd = isVersion1 ? leaseCheck(rights, leases) : leaseCoverage(rights.write, leases)
    return mayChange(rights, command, mayEnd) ? null : 'PERMISSION_DENIED'
  }

  /** Null = it may be answered. What is known of the keys of a lease comes with the answer: `ofLeaseKeys`. */
  ofQuery(principal: Principal, query: KvQuery): RefusalCode | null {
    // Also asked for to find out how new a member is.
    if (!this.enabled || query.type === 'stats') return null
    const rights = this.#of(principal)
    if (rights === null) return 'UNAUTHENTICATED'
    return rights.root || mayAsk(rights, query, this.#tables) ? null : 'PERMISSION_DENIED'
  }

  ofLeaseKeys(principal: Principal, keys: readonly ByteString[]): RefusalCode | null {
    return this.#allowed(principal, ({ read }) => keys.every((key) => covers(read, only(key))))
  }

  /** Those of the first page of leases whose keys the principal may all read. */
  readableLeases(principal: Principal): readonly bigint[] {
    const [rights, tables] = [this.#of(principal), this.#tables]
    return rights === null || tables === null ? [] : pageOfLeases(tables, 0n).leases.filter(leaseCoverage(rights.read, tables))
  }

  ofWatch(principal: Principal, range: KeyRange): RefusalCode | null {
    return this.#allowed(principal, ({ read }) => covers(read, boundsOf(range)))
  }

  /** For what concerns the whole cluster. */
  ofRoot(principal: Principal): RefusalCode | null {
    return this.#allowed(principal, () => false)
  }

  /** For what everybody may do who has proved who he is. */
  ofUser(principal: Principal): RefusalCode | null {
    return this.#allowed(principal, () => true)
  }

  #allowed(principal: Principal, may: (rights: Rights) => boolean): RefusalCode | null {
    if (!this.enabled) return null
    const rights = this.#of(principal)
    if (rights === null) return 'UNAUTHENTICATED'
    return rights.root || may(rights) ? null : 'PERMISSION_DENIED'
  }

  /** Null: there is no such user (any more). */
  #of(principal: Principal): Rights | null {
    if (principal === null) return null
    if (principal === '') return ALL_RIGHTS
    const user = this.#state.users.get(principal)
    if (user === undefined) return null
    const known = this.#rights.get(principal)
    if (known !== undefined) return known
    const permissions = user.roles.flatMap((role) => this.#state.roles.get(role) ?? [])
    const boundsFor = (other: 'read' | 'write'): Intervals =>
      merged(permissions.filter(({ access }) => access !== other).map((permission) => boundsOf(permission)))
    const rights = isRoot(this.#state, principal) ? ALL_RIGHTS : { root: false, read: boundsFor('write'), write: boundsFor('read') }
    this.#rights.set(principal, permissions.length === 0 && !rights.root ? NO_RIGHTS : rights)
    return rights
  }
}

const only = (key: ByteString): Bounds => ({ from: key, to: `${key}\0` })
const ofKey = (key: Uint8Array): Bounds => only(keyToString(key))

/** Keys of leases that are looked at for one command, all together: every member does it, and others wait. */
const MAX_LEASE_KEYS = 8192

type MayEnd = (lease: bigint) => boolean

/** Whether all keys of a lease may be written; asked again in the same command, it knows. */
function leaseCheck({ write }: Rights, keysOfLease: KeysOfLease): MayEnd {
  const known = new Map<bigint, boolean>()
  let left = MAX_LEASE_KEYS
  return (lease) => {
    const before = known.get(lease)
    if (before !== undefined) return before
    const keys = left > 0 ? keysOfLease(lease) : null
    // One at least for each lease, also for those without any.
    left -= 1 + (keys?.length ?? 0)
    const may = keys?.every((key) => covers(write, only(key))) === true
    known.set(lease, may)
    return may
  }
}

/** Lookups for one request. Each permission that holds keys of a lease costs one. */
const MAX_LEASE_LOOKUPS = 32_768

/** Tells whether all keys of a lease are permitted. It skips to the end of each permitted interval, so the number of keys is irrelevant. */
function leaseCoverage(permitted: Intervals, tables: TableReader): MayEnd {
  const covered = new Set<bigint>()
  let left = MAX_LEASE_LOOKUPS
  return (lease) => {
    for (let from: ByteString | null = ''; from !== null && !covered.has(lease); left--) {
      const key: ByteString | undefined = leasedKeys(tables, lease, from, 1)[0]
      if (key === undefined) break
      if (left <= 0 || !covers(permitted, only(key))) return false
      from = lastFrom(permitted, key)?.to ?? null
    }
    covered.add(lease)
    return true
  }
}

function mayChange(rights: Rights, command: Command, mayEnd: MayEnd): boolean {
  switch (command.type) {
    case 'openSession':
    case 'closeSession':
    case 'keepAlive':
    case 'leaseGrant':
      return true
    case 'put':
    case 'append':
    case 'delete':
      return covers(rights.write, ofKey(command.key))
    case 'compareAndPut':
    case 'increment':
      return covers(rights.write, ofKey(command.key)) && covers(rights.read, ofKey(command.key))
    case 'txn':
      return mayRun(rights, command.txn, mayEnd)
    case 'acquire': {
      const from = keyToString(command.key)
      return covers(rights.read, { from, to: behindPrefix(from) }) && covers(rights.write, ofKey(queueKey(command.key, command.lease)))
    }
    // Both decide when the lease's keys are deleted.
    case 'leaseKeepAlive':
    case 'leaseRevoke':
      return mayEnd(command.lease)
    case 'compact':
    case 'bumpRevision':
    case 'epoch':
    case 'clock':
    case 'alarm':
    case 'auth':
    case 'advance':
    case 'space':
      return false
  }
}

/** Both branches, however deep: which one is taken would tell what was compared. */
function mayRun(rights: Rights, { compares, success, failure }: Txn, mayEnd: MayEnd): boolean {
  return (
    compares.every((compare) => covers(rights.read, boundsOf(compare))) &&
    [...success, ...failure].every((operation) => mayDo(rights, operation, mayEnd))
  )
}

function mayDo(rights: Rights, operation: TxnOperation, mayEnd: MayEnd): boolean {
  switch (operation.type) {
    case 'range':
      return covers(rights.read, boundsOf(operation.request))
    case 'txn':
      return mayRun(rights, operation.txn, mayEnd)
    case 'append':
      return covers(rights.write, ofKey(operation.key))
    case 'delete':
      return covers(rights.write, boundsOf(operation)) && (!operation.previous || covers(rights.read, boundsOf(operation)))
    case 'put': {
      const { key, lease, previous } = operation
      if (!covers(rights.write, ofKey(key)) || (previous && !covers(rights.read, ofKey(key)))) return false
      // The end of the lease would delete its other keys: whoever attaches one could decide when.
      return lease === null || lease === 0n || mayEnd(lease)
    }
  }
}

function mayAsk(rights: Rights, query: KvQuery, tables: TableReader | null): boolean {
  switch (query.type) {
    case 'get':
      return covers(rights.read, ofKey(query.key))
    case 'range':
    case 'scan':
      return covers(rights.read, boundsOf(query.request))
    case 'txn':
      return mayRun(rights, query.txn, () => false)
    case 'leases':
      return tables === null || pageOfLeases(tables, query.from).leases.every(leaseCoverage(rights.read, tables))
    case 'lease':
    case 'stats':
      return true
  }
}
