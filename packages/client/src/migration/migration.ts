/**
 * Migrates a key space between clusters over the etcd API. Each cluster may be etcd or Balsa. The migration copies the keys in order of
 * their mod revisions, then follows the source's changes for as long as required, and finally compares both clusters key by key at fixed
 * revisions.
 */
import { prefixRange } from '@balsa/kv/internal'
import { bytesEqual, compareBytes, isKeyLease, type KeyRange } from '@balsa/machine/internal'
import { KVService, type RequestOpInit } from '@balsa/proto/etcdserverpb'
import type { KeyValue } from '@balsa/proto/mvccpb'
import { BalsaError, type Clock, type Crc32, type ErrorCode, type Random } from '@balsa/raft'
import type { EtcdClient } from '../etcd/etcd-client.js'
import { explainDenial } from './denial.js'
import { type Changed, changesFrom, isDeletion } from './follow.js'
import { isEnding, MappedKeyLeases } from './key-leases.js'
import { summarize, pairsAt, isUnleased, joinByKey } from './key-space.js'
import { MappedLeases } from './leases.js'
import { type ProgressRecord, PROGRESS_KEY } from './progress-record.js'
import { type Change, type Step, Target } from './target.js'
import { RevisionFloor } from './revision-floor.js'

export interface MigrationOptions {
  readonly from: EtcdClient
  readonly to: EtcdClient
  readonly clock: Clock
  readonly random: Random
  readonly crc32: Crc32
  /** Migrate only keys with this prefix. Default: all keys. */
  readonly prefix?: Uint8Array
  /** How many source revisions may share one target revision. Default 1, which preserves their order. */
  readonly batch?: number
  /** Allow a target that already has keys, and delete those that the source lacks. */
  readonly force?: boolean
  /** Do not raise the target's revision to the source's. Safe only if no client remembers a revision. */
  readonly allowLowerRevisions?: boolean
  readonly onProgress?: (progress: MigrationProgress) => void
}

export interface MigrationProgress {
  readonly phase: 'looking' | 'copying' | 'following' | 'comparing'
  /** The number of keys processed so far or, in the `following` phase, the number of revisions. */
  readonly done: number
  /** The total number of keys to process, or null if it is unknown. */
  readonly total: number | null
  /** The target is up to date with this source revision. */
  readonly revision: number
}

export interface Comparison {
  readonly equal: boolean
  readonly fromRevision: number
  readonly toRevision: number
  readonly fromKeys: number
  readonly toKeys: number
  /** A checksum of all keys and values, in key order. */
  readonly fromHash: number
  readonly toHash: number
  /** The first few keys that differ. */
  readonly differing: readonly Uint8Array[]
}

const { Txn } = KVService.methods
/** The number of values per read request. READS_AHEAD such requests may be in flight. */
const VALUES_PER_READ = 16
const READS_AHEAD = 4
const PAUSE_MS = 300
const MAX_DIFFERING = 10
const REPORT_EVERY = 100
/** Limits the retries when the source compacts its history faster than a comparison finishes. */
const MAX_COMPARISONS = 5
/** Limits the retries when leases keep ending in the target before their keys are written. */
const MAX_LOST_LEASES = 5

/** Transient errors, after which `follow` retries. */
const TRANSIENT: ReadonlySet<ErrorCode> = new Set(['UNAVAILABLE', 'NO_LEADER', 'DEADLINE', 'OVERLOADED', 'OUTCOME_UNKNOWN'])

interface Listed {
  readonly key: Uint8Array
  readonly modRevision: number
}

export class Migration {
  readonly #options: MigrationOptions
  readonly #space: KeyRange
  readonly #target: Target
  readonly #leases: MappedLeases
  readonly #keyLeases: MappedKeyLeases
  readonly #floor: RevisionFloor | null
  /** Whether the target may hold keys that the source lacks. */
  #mayHaveMore: boolean
  copied = 0
  deleted = 0
  followed = 0
  /** Whether `finish` compacted the target's history. */
  compacted = false

  private constructor(options: MigrationOptions, space: KeyRange, target: Target, mayHaveMore: boolean) {
    this.#options = options
    this.#space = space
    this.#target = target
    this.#floor = options.allowLowerRevisions === true ? null : new RevisionFloor(options.to, () => target.recordProgress(target.revision))
    this.#mayHaveMore = mayHaveMore
    const { prefix = new Uint8Array(0) } = options
    this.#keyLeases = new MappedKeyLeases(options)
    this.#leases = new MappedLeases({ ...options, moves: (key) => bytesEqual(key.subarray(0, prefix.length), prefix) })
  }

  /**
   * Checks both clusters and prepares a migration. Throws INVALID if they are the same cluster. Without `force`, it also throws if the
   * target holds another migration's progress record, or has keys but no progress record.
   */
  static async open(options: MigrationOptions): Promise<Migration> {
    const { from, to, prefix = new Uint8Array(0), batch = 1, force = false } = options
    const space = prefixRange(prefix)
    const keys = prefix.length === 0 ? 'all keys' : `the keys with the prefix ${JSON.stringify(new TextDecoder().decode(prefix))}`
    const summaryOf = (client: EtcdClient, side: 'source' | 'target') =>
      summarize(client, space).catch((error: unknown) => {
        throw explainDenial(error, side, `read ${keys}`)
      })
    const [source, target] = await Promise.all([summaryOf(from, 'source'), summaryOf(to, 'target')])
    if (source.clusterId === target.clusterId) throw new BalsaError('INVALID', 'source and target are the same cluster')
    const record: ProgressRecord = {
      source: source.clusterId.toString(16),
      prefix: prefix.toHex(),
      revision: 0,
      run: Math.floor(options.random.next() * 2 ** 48),
      step: 0,
    }
    const { target: writer, found } = await Target.open(to, record, batch)
    const isOurs = found !== null && found.source === record.source && found.prefix === record.prefix
    if (found !== null && !isOurs && !force) {
      throw new BalsaError('INVALID', `the target is in the middle of a migration from cluster ${found.source}`, {
        hint: 'Finish that migration, or start over with --force.',
      })
    }
    if (found === null && target.count > 0 && !force) {
      throw new BalsaError('INVALID', `the target has ${target.count} keys already`, {
        hint: 'Use an empty cluster or another prefix, or pass --force to delete the keys that the source lacks.',
      })
    }
    if (isOurs) writer.startAt(found.revision)
    return new Migration(options, space, writer, found !== null || target.count > 0)
  }

  /** The target is up to date with this source revision. */
  get revision(): number {
    return this.#target.revision
  }

  get leases(): number {
    return this.#leases.size + this.#keyLeases.size
  }

  /**
   * Brings the target up to date with the source. Copies the keys that changed since the last copy, in revision order, and deletes keys
   * that the source no longer has.
   */
  async copy(signal?: AbortSignal): Promise<void> {
    for (let failures = 1; ; failures++) {
      const before = this.revision
      try {
        return await this.#copyAtOnce(signal)
      } catch (error) {
        // The source compacted the revision during a slow copy, or a lease ended before its key was written. Copied keys stay, so a retry
        // at a newer revision has less to do.
        if (!(error instanceof BalsaError) || (error.code !== 'COMPACTED' && error.code !== 'LEASE_NOT_FOUND')) throw error
        await this.#target.recover()
        if (this.revision > before) failures = 0
        else if (error.code === 'COMPACTED' || failures === MAX_LOST_LEASES) throw error
        if (error.code === 'LEASE_NOT_FOUND') await this.#findLostLeases()
      }
    }
  }

  #findLostLeases(): Promise<void> {
    this.#keyLeases.forget()
    return this.#leases.renewAll()
  }

  /** Copies the key space as of one source revision. */
  async #copyAtOnce(signal?: AbortSignal): Promise<void> {
    const { from } = this.#options
    // An interrupted copy's writes must finish before the target's keys are listed, because they may add a key that must be deleted.
    await this.#target.recover()
    const { revision } = await summarize(from, this.#space)
    await this.#floor?.reach(revision, signal)
    const { changed, surplus } = await this.#differences(revision, signal)
    // Set the flag before the first write, in case the copy is interrupted.
    this.#mayHaveMore = true
    const target = this.#target
    let done = 0
    const total = changed.length + surplus.length
    const written = (changes: number): void => {
      if (signal?.aborted === true) stop(signal)
      done += changes
      this.#report('copying', done, total)
    }
    const deletions = surplus.map((key): Change => ({ key, put: null }))
    await target.write([{ revision: target.revision, changes: deletions }], written)
    this.deleted += surplus.length
    await target.write(this.#steps(changed, revision), written)
    this.copied += changed.length
    await target.recordProgress(revision)
    this.#report('copying', done, total)
  }

  async #differences(revision: number, signal?: AbortSignal): Promise<{ readonly changed: Listed[]; readonly surplus: Uint8Array[] }> {
    const { from, to } = this.#options
    const since = this.#target.revision
    const changed: Listed[] = []
    const surplus: Uint8Array[] = []
    let seen = 0
    // A resumed copy pairs up the leases of both sides. That takes whole entries, as etcd 3.7 omits leases from a keys-only range.
    const keysOnly = !this.#mayHaveMore
    const present = this.#mayHaveMore ? pairsAt(to, this.#space, 0, { keysOnly }) : NOTHING
    for await (const [pair, other] of joinByKey(pairsAt(from, this.#space, revision, { keysOnly }), present[Symbol.asyncIterator]())) {
      if (signal?.aborted === true) stop(signal)
      if (pair !== null && !isProgressKey(pair.key) && (pair.modRevision > since || (other === null && this.#mayHaveMore)))
        changed.push({ key: new Uint8Array(pair.key), modRevision: pair.modRevision })
      // The key needs no copy, but its lease must be kept alive.
      else if (pair !== null && other !== null && other.lease !== 0n && !isKeyLease(pair.lease))
        await this.#leases.of(pair.lease, other.lease)
      if (pair === null && other !== null && !isProgressKey(other.key)) surplus.push(new Uint8Array(other.key))
      seen += 1
      if (seen % 1000 === 0) this.#report('looking', seen, null)
    }
    changed.sort((a, b) => a.modRevision - b.modRevision || compareBytes(a.key, b.key))
    return { changed, surplus }
  }

  /** Yields one step per mod revision, in order, and prefetches the values. */
  async *#steps(changed: readonly Listed[], revision: number): AsyncGenerator<Step, void, undefined> {
    const ahead: Promise<readonly (KeyValue | undefined)[]>[] = []
    let asked = 0
    let step: Change[] = []
    for (let begin = 0; begin < changed.length; begin += VALUES_PER_READ) {
      for (; asked < changed.length && ahead.length < READS_AHEAD; asked += VALUES_PER_READ)
        ahead.push(this.#valuesOf(changed.slice(asked, asked + VALUES_PER_READ), revision))
      const pairs = (await ahead.shift()) ?? []
      for (const [at, { key, modRevision }] of changed.slice(begin, begin + VALUES_PER_READ).entries()) {
        const pair = pairs[at]
        step.push(pair === undefined ? { key, put: null } : await this.#putOf(pair))
        if (changed[begin + at + 1]?.modRevision === modRevision) continue
        yield { revision: modRevision, changes: step }
        step = []
      }
    }
  }

  /** Reads the values of keys that were listed at `revision`. A key that has expired since then has none. */
  #valuesOf(listed: readonly Listed[], revision: number): Promise<readonly (KeyValue | undefined)[]> {
    const success = listed.map(({ key }): RequestOpInit => ({ request: { case: 'requestRange', value: { key, revision } } }))
    const asked = this.#options.from
      .call(Txn, { success }, { repeatable: true })
      .then(({ responses }) => responses.map(({ response }) => (response?.case === 'responseRange' ? response.value.kvs[0] : undefined)))
    // Avoid an unhandled rejection. The caller sees the error when it awaits this read.
    asked.catch(() => undefined)
    return asked
  }

  async #putOf({ key, value, lease }: KeyValue): Promise<Change> {
    const mapped = isKeyLease(lease) ? await this.#keyLeases.of(lease) : await this.#leases.of(lease)
    return { key, put: mapped === null ? null : { value, lease: mapped } }
  }

  /** Applies the source's changes until the signal fires, and retries transient errors on either side. */
  async follow(signal: AbortSignal): Promise<void> {
    // Set when the source has compacted changes that were not yet followed. Only a new copy can then find them.
    let isGone = false
    for (let again = false; !signal.aborted; again = true) {
      try {
        if (isGone) await this.copy(signal)
        // Read before watching again. Unlike a watch, a read renews an expired token and reports a revoked permission.
        else if (again) await summarize(this.#options.from, this.#space)
        isGone = false
        await this.#target.write(this.#changes(signal))
      } catch (error) {
        if (!(error instanceof BalsaError)) throw error
        if (signal.aborted && error.code === 'ABORTED') return
        if (error.code === 'LEASE_NOT_FOUND') await this.#findLostLeases()
        else if (error.code !== 'COMPACTED' && !TRANSIENT.has(error.code)) throw error
        isGone ||= error.code === 'COMPACTED'
        await new Promise<void>((resolve) => void this.#options.clock.setTimer(PAUSE_MS, resolve))
      }
    }
  }

  async *#changes(signal: AbortSignal): AsyncGenerator<Step, void, undefined> {
    for await (const changed of changesFrom(this.#options.from, this.#space, this.revision + 1, signal)) {
      if (changed.revision <= this.revision && changed.events.length > 0) continue
      await this.#floor?.reach(changed.revision, signal)
      const changes = await this.#changesOf(changed)
      yield { revision: changed.revision, changes, urgent: changed.last }
      if (changed.events.length === 0) continue
      this.followed += 1
      this.#report('following', this.followed, null)
    }
  }

  async #changesOf({ events }: Changed): Promise<readonly Change[]> {
    const changes: Change[] = []
    for (const event of events) {
      const { kv } = event
      if (kv === null || isProgressKey(kv.key)) continue
      changes.push(isDeletion(event) ? { key: kv.key, put: null } : await this.#putOf(kv))
    }
    return changes
  }

  /** Copies and compares the source's latest state. Retries if the source compacts that revision during the comparison. */
  async copyAndCompare(signal?: AbortSignal): Promise<Comparison> {
    for (let left = MAX_COMPARISONS; ; left--) {
      await this.copy(signal)
      try {
        return await this.compare(signal)
      } catch (error) {
        if (!(error instanceof BalsaError) || error.code !== 'COMPACTED' || left === 1) throw error
      }
    }
  }

  /** Compares source and target key by key, each at a fixed revision. A key may expire a little sooner on one side. */
  async compare(signal?: AbortSignal): Promise<Comparison> {
    const { from, to, crc32 } = this.#options
    const sides = await Promise.all([summarize(from, this.#space), summarize(to, this.#space)])
    const fromRevision = this.revision
    const toRevision = sides[1].revision
    const counts = [0, 0]
    const hashes = [0, 0]
    const differing: Uint8Array[] = []
    const count = (side: 0 | 1, pair: KeyValue | null): void => {
      if (pair === null) return
      counts[side] = (counts[side] ?? 0) + 1
      hashes[side] = crc32(pair.value, crc32(pair.key, hashes[side]))
    }
    const left = pairsAt(from, this.#space, fromRevision, { keysOnly: false })
    const right = pairsAt(to, this.#space, toRevision, { keysOnly: false })
    for await (const [a, b] of joinByKey(left, right)) {
      if (signal?.aborted === true) stop(signal)
      const key = a?.key ?? b?.key
      if (key === undefined || isProgressKey(key) || (await this.#isExpiringOnOneSide(a, b))) continue
      count(0, a)
      count(1, b)
      if (!isSame(a, b) && differing.length < MAX_DIFFERING) differing.push(key)
      if ((counts[0] ?? 0) % 1000 === 0) this.#report('comparing', counts[0] ?? 0, null)
    }
    const [fromKeys = 0, toKeys = 0] = counts
    const [fromHash = 0, toHash = 0] = hashes
    const equal = differing.length === 0
    return { equal, fromRevision, toRevision, fromKeys, toKeys, fromHash: fromHash >>> 0, toHash: toHash >>> 0, differing }
  }

  #isExpiringOnOneSide(source: KeyValue | null, target: KeyValue | null): Promise<boolean> | false {
    if (source === null) return target !== null && isEnding(this.#options.to, target.lease)
    return target === null && isEnding(this.#options.from, source.lease)
  }

  /**
   * Rechecks a comparison just before clients switch to the target: reports a difference if the source has been written since. Deletions of
   * leased keys are ignored: their holders have been stopped, so those leases are expected to expire.
   */
  async confirm(comparison: Comparison): Promise<Comparison> {
    const { from, to } = this.#options
    const { revision } = await summarize(from, this.#space)
    if (!comparison.equal || revision === comparison.fromRevision) return comparison
    const differing: Uint8Array[] = []
    const keysOf = (client: EtcdClient) => pairsAt(client, this.#space, 0, { keysOnly: true })
    for await (const [pair, other] of joinByKey(keysOf(from), keysOf(to))) {
      const key = pair?.key ?? other?.key
      const isWritten = pair === null ? other !== null && (await isUnleased(to, other)) : pair.modRevision > comparison.fromRevision
      if (key !== undefined && isWritten && !isProgressKey(key) && differing.push(key) === MAX_DIFFERING) break
    }
    return { ...comparison, equal: differing.length === 0, differing }
  }

  /** Ends the migration: renews the leases that users have granted to their full TTL, and deletes the progress record. */
  async finish(): Promise<void> {
    if (this.#floor !== null) {
      await this.#floor.reach((await summarize(this.#options.from, this.#space)).revision + 1)
      await this.#compactTarget()
    }
    await this.#leases.renewAll()
    await this.#target.finish()
  }

  /**
   * Compacts the target, whose history shows the copy instead of the source's real changes. Clients that resume from a source revision then
   * get COMPACTED and read their keys again. A target that also holds other keys is not compacted.
   */
  async #compactTarget(): Promise<void> {
    const { to, prefix = new Uint8Array(0) } = this.#options
    try {
      const [own, all] = [await summarize(to, this.#space), await summarize(to, prefixRange(new Uint8Array(0)))]
      const progressKeysOutside = bytesEqual(PROGRESS_KEY.subarray(0, prefix.length), prefix) ? 0 : 1
      if (all.count > own.count + progressKeysOutside) return
      await to.call(KVService.methods.Compact, { revision: all.revision }, { repeatable: true })
    } catch (error) {
      if (error instanceof BalsaError && error.code === 'PERMISSION_DENIED') return
      if (!(error instanceof BalsaError) || error.code !== 'COMPACTED') throw error
    }
    this.compacted = true
  }

  /** Stops renewing the target's leases. */
  close(): void {
    this.#leases.stop()
  }

  #report(phase: MigrationProgress['phase'], done: number, total: number | null): void {
    if (done % REPORT_EVERY === 0 || done === total) this.#options.onProgress?.({ phase, done, total, revision: this.revision })
  }
}

const NOTHING: AsyncIterable<KeyValue> = { [Symbol.asyncIterator]: () => ({ next: async () => ({ done: true, value: undefined }) }) }

const isProgressKey = (key: Uint8Array): boolean => bytesEqual(key, PROGRESS_KEY)

/** Whether two pairs match. Lease ids may differ between the clusters, so only the presence of a lease is compared. */
const isSame = (a: KeyValue | null, b: KeyValue | null): boolean =>
  a !== null && b !== null && bytesEqual(a.value, b.value) && (a.lease === 0n) === (b.lease === 0n)

function stop(signal: AbortSignal): never {
  throw new BalsaError('ABORTED', 'the migration was interrupted', { cause: signal.reason })
}
