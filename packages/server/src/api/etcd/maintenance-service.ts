import { writeBackup } from '@balsa/host/internal'
import type { AlarmKind } from '@balsa/kv'
import { type KeyEntry, type KvStats, PLAIN_RANGE } from '@balsa/machine/internal'
import {
  type AlarmMember,
  type AlarmRequest,
  AlarmRequest_AlarmAction,
  type AlarmResponseInit,
  AlarmType,
  type DefragmentResponseInit,
  type DowngradeRequest,
  DowngradeRequest_DowngradeAction,
  type HashKVRequest,
  type HashKVResponseInit,
  type HashResponseInit,
  MaintenanceService as MaintenanceMethods,
  type MoveLeaderRequest,
  type MoveLeaderResponseInit,
  type SnapshotResponseInit,
  type StatusResponseInit,
} from '@balsa/proto/etcdserverpb'
import { GrpcCode } from '@balsa/proto/grpc-code'
import { BalsaError } from '@balsa/raft'
import { fromPublicId, toPublicId } from '@balsa/raft/internal'
import { refuseBackupIfDiverged } from '@balsa/service/internal'
import { GrpcError } from '../../transport/grpc/status.js'
import { type Endpoint, serverStream, type Sink, unary } from './endpoint.js'
import { ETCD_ERRORS, etcdError, rethrow, statusOfError } from './errors.js'
import type { EtcdMember } from './member.js'
import { PairsHash } from './pairs-hash.js'
import { resultOf } from './range.js'
import { ETCD_API_VERSION } from './version.js'

/** Sent in a trailer, which etcd's own clients ignore. It is printable ASCII, so it needs no percent-encoding. */
const DEFRAGMENT_HINT = 'the member is unchanged; free disk space (enlarge the disk, or delete keys and compact), then run this again'

const QUOTA_POLL_MS = 50
const QUOTA_POLLS = 24

export class MaintenanceService {
  readonly #member: EtcdMember

  constructor(member: EtcdMember) {
    this.#member = member
  }

  endpoints(): readonly Endpoint[] {
    const { methods } = MaintenanceMethods
    return [
      unary(methods.Alarm, (request) => this.alarm(request)),
      unary(methods.Status, () => this.status()),
      unary(methods.Defragment, () => this.defragment()),
      unary(methods.Hash, () => this.hash()),
      unary(methods.HashKV, (request) => this.hashKv(request)),
      serverStream(methods.Snapshot, (_request, sink) => this.snapshot(sink)),
      unary(methods.MoveLeader, (request) => this.moveLeader(request)),
      unary(methods.Downgrade, (request) => this.downgrade(request)),
    ]
  }

  /** Lists, raises or clears alarms. An alarm that a member raised automatically cannot be cleared while its cause lasts. */
  async alarm({ action, memberID, alarm }: AlarmRequest): Promise<AlarmResponseInit> {
    if (action < AlarmRequest_AlarmAction.GET || action > AlarmRequest_AlarmAction.DEACTIVATE)
      throw new GrpcError(GrpcCode.INVALID_ARGUMENT, `etcdserver: unknown alarm action ${action}`)
    const before = await this.#member.alarms(false)
    if (action === AlarmRequest_AlarmAction.GET) {
      const alarms = before.filter((entry) => alarm === AlarmType.NONE || entry.alarm === alarm)
      return { header: this.#member.header(), alarms }
    }
    const kind = KINDS[alarm]
    if (kind === undefined) return { header: this.#member.header(), alarms: [] }
    const raise = action === AlarmRequest_AlarmAction.ACTIVATE
    await this.#member.command({ type: 'alarm', raise, alarm: { kind, member: BigInt.asIntN(64, fromPublicId(memberID)) } })
    const isIt = (entry: AlarmMember): boolean => entry.memberID === memberID && entry.alarm === alarm
    if (!raise && kind === 'noSpace') await this.#untilQuotaChecked(isIt)
    const after = await this.#member.alarms(false)
    return {
      header: this.#member.header(),
      alarms: raise ? after.filter(isIt) : before.filter((entry) => isIt(entry) && !after.some(isIt)),
    }
  }

  /** Waits for the periodic quota check to clear the alarm, so that the caller's next write succeeds. Gives up if still over quota. */
  async #untilQuotaChecked(isIt: (entry: AlarmMember) => boolean): Promise<void> {
    const { clock, disk } = this.#member
    const isRaised = async (): Promise<boolean> => (await this.#member.alarms(false)).some(isIt)
    if (!(await isRaised())) return
    await disk.reclaim?.().catch(rethrow)
    for (let polls = 0; polls < QUOTA_POLLS && disk.usedBytes <= this.#member.quotaBytes && (await isRaised()); polls++)
      await new Promise<void>((resolve) => void clock.setTimer(QUOTA_POLL_MS, resolve))
  }

  /** Downgrades are not supported, so every well-formed target gets etcd's "invalid downgrade target version". */
  downgrade({ action, version }: DowngradeRequest): never {
    if (action === DowngradeRequest_DowngradeAction.CANCEL) throw etcdError('noDowngrade')
    throw etcdError(/^\d+\.\d+(?:\.\d+(?:-[\w.-]+)?)?$/.test(version) ? 'badDowngradeTarget' : 'wrongDowngradeFormat')
  }

  /** Defragments only this member, which keeps serving requests. */
  async defragment(): Promise<DefragmentResponseInit> {
    this.#requireData()
    try {
      await this.#member.disk.defragment?.()
    } catch (error) {
      // Report FAILED_PRECONDITION instead of UNAVAILABLE, because clients should not retry until there is free space.
      if (error instanceof BalsaError && error.code === 'UNAVAILABLE')
        throw new GrpcError(GrpcCode.FAILED_PRECONDITION, `etcdserver: ${error.message}`, [['balsa-hint', DEFRAGMENT_HINT]])
      throw statusOfError(error)
    }
    return {}
  }

  /** Reports this member's local view, and needs no quorum. */
  async status(): Promise<StatusResponseInit> {
    const revision = this.#member.isWitness ? 0 : (await this.#stats()).revision
    const { usedBytes, totalBytes = usedBytes } = this.#member.disk
    const { leaderId, memberId, members, term, commitIndex, appliedIndex } = this.#member.store.status()
    const alarms = this.#member.isWitness ? [] : await this.#member.alarms()
    return {
      header: this.#member.header(revision),
      version: ETCD_API_VERSION,
      dbSize: totalBytes,
      dbSizeInUse: usedBytes,
      leader: toPublicId(leaderId ?? 0),
      raftIndex: commitIndex,
      raftTerm: term,
      raftAppliedIndex: appliedIndex,
      errors: [...(leaderId === null ? [ETCD_ERRORS.noLeader[1]] : []), ...alarms.map(textOf)],
      isLearner: members.some(({ id, role }) => id === memberId && role === 'learner'),
      storageVersion: ETCD_API_VERSION,
      dbSizeQuota: Number.isFinite(this.#member.quotaBytes) ? this.#member.quotaBytes : 0,
      // etcd always sets this field since 3.6. Empty means that no downgrade is in progress.
      downgradeInfo: {},
    }
  }

  /** Hashes all current key/value pairs. */
  async hash(): Promise<HashResponseInit> {
    const { revision, hash } = await this.#hashAt(0)
    return { header: this.#member.header(revision), hash }
  }

  /** Hashes all pairs that existed at the revision, with their revisions and leases. The hash is equal on all members. */
  async hashKv({ revision }: HashKVRequest): Promise<HashKVResponseInit> {
    await this.#member.whenRecovered()
    const { compactedRevision, revision: now } = await this.#stats()
    const at = revision <= 0 ? now : revision
    const { hash, revision: newest } = await this.#hashAt(at)
    return { header: this.#member.header(newest), hash, compactRevision: compactedRevision, hashRevision: at }
  }

  async snapshot(sink: Sink<SnapshotResponseInit>): Promise<void> {
    this.#requireData()
    await this.#member.whenRecovered()
    const { dataBytes, historyBytes } = await this.#stats()
    // The state that admitted the call may have been old. The read above has checked the credentials again; now check the role.
    this.#member.requireRoot()
    await this.#member.applyRetention()
    const send = (blob: Uint8Array, remainingBytes: number): boolean =>
      sink.send({ header: this.#member.header(), remainingBytes, blob, version: ETCD_API_VERSION })
    const write = async (chunk: Uint8Array, remainingBytes: number): Promise<void> => {
      // Stop reading the snapshot if the client has cancelled. A cancelled sink would silently discard the rest.
      if (sink.cancelled !== null) throw sink.cancelled
      refuseBackupIfDiverged(this.#member.divergence)
      if (!send(chunk, remainingBytes)) await sink.writable()
    }
    // In Balsa's backup format the remaining length is only an estimate. It must not reach 0 before the last chunk.
    let estimate = dataBytes + historyBytes
    const hash = await (this.#member.etcdSnapshot?.({ signal: sink.signal, write }) ??
      writeBackup(this.#member.snapshot(), (chunk, isLast) => write(chunk, isLast ? 0 : Math.max(1, (estimate -= chunk.length)))))
    send(hash, 0)
  }

  async moveLeader({ targetID }: MoveLeaderRequest): Promise<MoveLeaderResponseInit> {
    const target = this.#member.store.status().members.find(({ id }) => toPublicId(id) === targetID)
    if (target === undefined || target.role !== 'voter') throw etcdError('badTransferee')
    await this.#member.admin({ type: 'transfer', target: target.id }).catch(rethrow)
    return {}
  }

  /** Throws on a witness. The status is not UNAVAILABLE, which clients would retry forever. */
  #requireData(): void {
    if (this.#member.isWitness)
      throw new GrpcError(GrpcCode.FAILED_PRECONDITION, 'etcdserver: this member is a witness, which holds no data: ask another one')
  }

  #stats(): Promise<KvStats> {
    return this.#member.read({ type: 'stats' }, true)
  }

  async #hashAt(revision: number): Promise<{ readonly revision: number; readonly hash: number }> {
    const request = { ...PLAIN_RANGE, key: ZERO, rangeEnd: ZERO, revision, counted: false }
    const hash = new PairsHash()
    const visit = (entries: readonly KeyEntry[]): void => entries.forEach((entry) => hash.add(entry))
    const { answer } = await this.#member.read({ type: 'scan', request, maxBytes: Infinity, visit, includesExpired: true }, true)
    const found = await answer.catch(rethrow)
    resultOf(found)
    return { revision: found.revision, hash: hash.value }
  }
}

const NAMES: Readonly<Record<number, string>> = { [AlarmType.NOSPACE]: 'NOSPACE', [AlarmType.CORRUPT]: 'CORRUPT' }
const KINDS: Readonly<Record<number, AlarmKind>> = { [AlarmType.NOSPACE]: 'noSpace', [AlarmType.CORRUPT]: 'corrupt' }

const textOf = ({ memberID, alarm }: AlarmMember): string => `memberID:${memberID} alarm:${NAMES[alarm]} `

const ZERO = Uint8Array.of(0)
