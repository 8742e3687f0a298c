/**
 * Routes the lease renewals that this member receives. Those of open leases go to the leader, which needs no log entry for them
 * (lease-keeper.ts). The others share one, as do any that the leader does not confirm: renewing twice does no harm.
 *
 *     peer call "renewLeases"   varint count | per renewal: i64 lease | boolean has user | [string user]
 *     peer call "leaseTimes"    varint count | per lease: i64 lease
 *     response                  varint revision | per lease: varint ms
 */
import {
  type Command,
  type CommandResult,
  isKeyLease,
  type KvAnswer,
  MAX_COMMAND_LEASES,
  OPEN_LEASES,
  readLease,
  writeLease,
} from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { termBound } from '@balsa/raft/internal'
import { ByteReader, ByteWriter, invariant, messageOf } from '@balsa/util/internal'
import { LeaseKeeper, type LeaseSettings, type LeaseTimes, type Renewal } from './lease-keeper.js'
import type { StoreCallOptions, WriteOptions } from './member-store.js'
import { RenewalBatches } from './renewal-batches.js'

const RENEW = 'renewLeases'
const TIMES = 'leaseTimes'
const LEASE_BYTES = 8
/** The election timeouts for asking the leader a lease's time. That takes up to three round trips, and elections allow four for each. */
const TIMES_TIMEOUTS = 12

type Replicate = (command: Command, options: WriteOptions) => Promise<CommandResult>

interface Pending {
  readonly renewal: Renewal
  readonly options: WriteOptions
  readonly resolve: (result: CommandResult) => void
  readonly reject: (error: unknown) => void
}

export class LeaseRenewals {
  readonly #settings: LeaseSettings
  readonly #replicate: Replicate
  readonly #keeper: LeaseKeeper
  readonly #toLeader: RenewalBatches<Pending>
  readonly #toLog: RenewalBatches<Pending>
  readonly #subscriptions: readonly Disposable[]
  /** Ends the pending calls to the leader. After an election, a frozen leader's silence must not hold up a renewal. */
  readonly #calls = new Set<(error: BalsaError) => void>()

  constructor(settings: LeaseSettings, replicate: Replicate) {
    const { replica, clock, renewalWaitMs } = settings
    this.#settings = settings
    this.#replicate = replicate
    this.#keeper = new LeaseKeeper(settings)
    this.#toLeader = new RenewalBatches(clock, (batch) => this.#confirm(batch))
    this.#toLog = new RenewalBatches(clock, (batch) => Promise.all(groupsOf(batch).map((group) => this.#log(group))), renewalWaitMs)
    this.#subscriptions = [
      replica.handlePeerCalls(RENEW, async (bytes) =>
        encodeTimes(await this.#keeper.renew(decodeList(bytes, readRenewal), this.#within(1))),
      ),
      replica.handlePeerCalls(TIMES, async (bytes) =>
        encodeTimes(await this.#keeper.remaining(decodeList(bytes, readLease), this.#within(TIMES_TIMEOUTS))),
      ),
      replica.on('role', () => {
        for (const end of this.#calls) end(new BalsaError('NOT_LEADER', 'the leader has changed'))
      }),
    ]
  }

  stop(): void {
    this.#keeper.stop()
    for (const subscription of this.#subscriptions) subscription[Symbol.dispose]()
  }

  renew(renewal: Renewal, options: WriteOptions): Promise<CommandResult> {
    const { replica } = this.#settings
    // A session must record its write, an expiring key has rules of its own, and a redirect needs no batch.
    const isAlone = renewal.stamp !== null || isKeyLease(renewal.lease) || (options.forward === false && replica.role !== 'leader')
    if (isAlone) return this.#replicate(renewal, options)
    const batches = this.#isOpen(renewal.lease) && this.#isCurrent ? this.#toLeader : this.#toLog
    return new Promise((resolve, reject) => batches.add({ renewal, options, resolve, reject }))
  }

  /** Corrects the remaining time of the open leases in the answer to a query for `leases`. */
  async withTimesOfLeader<Answer extends KvAnswer>(leases: readonly bigint[], answer: Answer, call: StoreCallOptions): Promise<Answer> {
    const { replica } = this.#settings
    const open = leases.filter((lease) => this.#isOpen(lease))
    if (open.length === 0) return answer
    const asked =
      replica.role === 'leader'
        ? this.#keeper.remaining(open, call)
        : this.#ask(TIMES, open, writeLease, this.#within(TIMES_TIMEOUTS, call.untilMs))
    const { timesMs } = await asked.catch((cause: unknown) => {
      throw new BalsaError('NOT_LEADER', `the leader did not report the time of a lease: ${messageOf(cause)}`, { cause })
    })
    const timeOf = new Map<bigint | undefined, number | undefined>(open.map((lease, at) => [lease, timesMs[at]]))
    const read: KvAnswer = answer
    if (read.type === 'leaseTimes') return { ...answer, remainingMs: read.remainingMs.map((ms, at) => timeOf.get(leases[at]) ?? ms) }
    return read.type === 'lease' && read.lease !== null ? { ...answer, lease: { ...read.lease, remainingMs: timesMs[0] } } : answer
  }

  #isOpen(lease: bigint): boolean {
    try {
      return this.#settings.machine[OPEN_LEASES].get(lease) !== null
    } catch {
      // The tables cannot be read. The replica handles that error when it applies the renewal.
      return false
    }
  }

  /**
   * A member with an older state renews through the log. If its links are slow, the leader's confirmation would come too late. If it no
   * longer applies the log, as with a stalled disk, its renewals must fail like its other calls, or its program would keep its locks.
   */
  get #isCurrent(): boolean {
    const { replica, electionTimeoutMs } = this.#settings
    return replica.ageMs <= electionTimeoutMs
  }

  #within(electionTimeouts: number, untilMs = Number.POSITIVE_INFINITY): StoreCallOptions {
    const { clock, electionTimeoutMs } = this.#settings
    return { untilMs: Math.min(untilMs, clock.now() + electionTimeouts * electionTimeoutMs) }
  }

  async #confirm(batch: readonly Pending[]): Promise<void> {
    const renewals = batch.map(({ renewal }) => renewal)
    // A leader that has not confirmed the call by this deadline is unlikely to, or the message is lost.
    const call = this.#within(1, latestDeadlineMs(batch))
    const asked =
      this.#settings.replica.role === 'leader' ? this.#keeper.renew(renewals, call) : this.#ask(RENEW, renewals, writeRenewal, call)
    const { timesMs } = await asked.catch((): LeaseTimes => ({ revision: 0, timesMs: [] }))
    // Not the leader's revision: this member must be able to serve a read at the one that it reports.
    const { revision } = this.#settings.machine
    batch.forEach((pending, at) => {
      const ttlMs = timesMs[at] ?? 0
      if (ttlMs === 0) this.#toLog.add(pending)
      else pending.resolve({ type: 'leaseKept', lease: pending.renewal.lease, ttlMs, revision })
    })
  }

  async #ask<Item>(method: string, items: readonly Item[], write: WriteItem<Item>, call: StoreCallOptions): Promise<LeaseTimes> {
    const { replica } = this.#settings
    const { leaderId } = replica
    if (leaderId === null) throw new BalsaError('NO_LEADER', 'no leader is known')
    const response = await new Promise<Uint8Array>((resolve, reject) => {
      this.#calls.add(reject)
      void replica
        .callPeer(leaderId, method, encodeList(items, write), termBound(call))
        .then(resolve, reject)
        .finally(() => this.#calls.delete(reject))
    })
    const reader = new ByteReader(response, 'lease times')
    return { revision: reader.varint('revision'), timesMs: items.map(() => reader.varint('ms')) }
  }

  async #log(group: readonly Pending[]): Promise<unknown> {
    const [first] = group
    invariant(first !== undefined, 'a group has a renewal')
    const { user } = first.renewal
    const leases = group.map(({ renewal }) => renewal.lease)
    const options = { untilMs: latestDeadlineMs(group), forward: first.options.forward !== false }
    return this.#replicate({ type: 'leaseRenewals', leases, ...(user !== undefined && { user }) }, options).then(
      // A refusal of the whole command applies to each renewal.
      (result) => group.map(({ resolve }, at) => resolve((result.type === 'series' ? result.results[at] : undefined) ?? result)),
      (error: unknown) => group.map(({ reject }) => reject(error)),
    )
  }
}

const latestDeadlineMs = (batch: readonly Pending[]): number => batch.reduce((ms, { options }) => Math.max(ms, options.untilMs), -Infinity)

/** Splits a batch into the renewals that can share a command: they have one user and one route, and all or none have a deadline. */
function groupsOf(batch: readonly Pending[]): Pending[][] {
  const groups: Pending[][] = []
  const filling = new Map<string, Pending[]>()
  for (const pending of batch) {
    const { renewal, options } = pending
    const name = `${options.forward !== false} ${Number.isFinite(options.untilMs)} ${renewal.user === undefined ? '' : `=${renewal.user}`}`
    let group = filling.get(name)
    if (group === undefined || group.length === MAX_COMMAND_LEASES) {
      group = []
      groups.push(group)
      filling.set(name, group)
    }
    group.push(pending)
  }
  return groups
}

type WriteItem<Item> = (writer: ByteWriter, item: Item) => void

function encodeList<Item>(items: readonly Item[], write: WriteItem<Item>): Uint8Array {
  const writer = new ByteWriter(256)
  writer.varint(items.length)
  for (const item of items) write(writer, item)
  return writer.take()
}

function decodeList<Item>(bytes: Uint8Array, read: (reader: ByteReader) => Item): Item[] {
  const reader = new ByteReader(bytes, 'leases')
  const items = Array.from({ length: reader.count('leases', LEASE_BYTES) }, () => read(reader))
  reader.end()
  return items
}

function writeRenewal(writer: ByteWriter, { lease, user }: Renewal): void {
  writeLease(writer, lease)
  writer.boolean(user !== undefined)
  if (user !== undefined) writer.string(user)
}

function readRenewal(reader: ByteReader): Renewal {
  const renewal = { type: 'leaseKeepAlive', stamp: null, lease: readLease(reader) } as const
  return reader.boolean('has user') ? { ...renewal, user: reader.string('user') } : renewal
}

function encodeTimes({ revision, timesMs }: LeaseTimes): Uint8Array {
  const writer = new ByteWriter(256)
  for (const value of [revision, ...timesMs]) writer.varint(value)
  return writer.take()
}
