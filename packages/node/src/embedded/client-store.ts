/** The store of an instance that `members` does not list: a client with the calls of an embedded store. */
import { Admin } from '@balsa/client'
import { backendOptions, changes, ClusterBackend, clientMetrics, STATUS_DEADLINE_MS } from '@balsa/client/internal'
import { crc32, NodeFileSystem } from '@balsa/host'
import { requireNetwork } from '@balsa/host/internal'
import type { MemberStatus, MembersView } from '@balsa/kv'
import type { BackendListener } from '@balsa/kv/internal'
import { BalsaError, type Identity } from '@balsa/raft'
import { findIdentity } from '@balsa/raft/internal'
import { invariant } from '@balsa/util/internal'
import { configError } from '../cluster-options.js'
import { lateCode } from '../late-code.js'
import { SecretAccess } from '../secret-access.js'
import { ManagedStore } from './managed-store.js'
import type { BackupInfo, StoreStatus } from './management-types.js'
import type { ManagementRequest } from './management.js'
import type { BackupRequest } from './membership-calls.js'
import { type MembershipAdmin, manageMembership } from './membership-requests.js'
import { DEFAULT_OPEN_TIMEOUT_MS, type OpenContext, ReasonLog, WARN_AFTER_MS } from './opening.js'
import type { OpenStoreOptions } from './store-options.js'

type Options = Partial<OpenStoreOptions>

/** A backend that reports its end: `close`, or the replacement of the cluster. */
class StoppingBackend extends ClusterBackend {
  readonly #closed = new AbortController()
  #failure: BalsaError | null = null
  readonly signal = this.#closed.signal
  readonly stopped = new Promise<BalsaError | null>((resolve) => this.signal.addEventListener('abort', () => resolve(this.#failure)))

  override listen(listener: BackendListener): void {
    super.listen({ ...listener, onFailure: (error) => listener.onFailure((this.#failure = error)) })
  }

  override close(): Promise<void> {
    this.#closed.abort()
    return super.close()
  }
}

export class ClientStore extends ManagedStore {
  readonly #access: SecretAccess
  readonly #name: string
  readonly #backend: StoppingBackend
  readonly #admin = new Admin((admin, call) => this.ask({ type: 'admin', admin }, call, changes(admin)))
  #lastStatus: MemberStatus | undefined

  private constructor(access: SecretAccess, options: Options, warn: OpenContext['warn']) {
    // Until the store is open, `open` says what it waits for.
    const settings = backendOptions({ ...access.clientOptions, warn: (message) => this.#lastStatus !== undefined && warn(message) })
    const backend = new StoppingBackend(settings)
    // The job ports in `clientOptions` name no member: clients may share a name, so one must not take over another's running jobs.
    const session = { ...access.clientOptions, attemptTimeoutMs: settings.attemptTimeoutMs }
    super({ backend, stopped: backend.stopped, manage: (request) => this.#manage(request) }, options, session)
    this.#access = access
    this.#name = options.id ?? ''
    this.#backend = backend
  }

  /** Resolves when the cluster has a quorum. */
  static async open(options: Options, context: OpenContext): Promise<ClientStore> {
    const { id, dataDir, openTimeoutMs = DEFAULT_OPEN_TIMEOUT_MS } = options
    const access = new SecretAccess(options, context.warn)
    requireNetwork('connect to a cluster')
    const stored = dataDir ? await findIdentity(new NodeFileSystem(), dataDir, crc32) : null
    const role = `this instance is a client, because ${id ? `members does not list ${JSON.stringify(id)}` : 'it has no id'}`
    const waiting = (): string => [`${role}, and it reaches no quorum`, ...access.failures].join('; ')
    const store = new ClientStore(access, options, context.warn)
    const log = new ReasonLog('openStore', context.warn)
    const timer = setInterval(() => log.report(waiting()), WARN_AFTER_MS)
    try {
      const call = { deadlineMs: openTimeoutMs, signal: context.signal }
      const view = await store.#admin.members(call)
      await store.#memberStatus(call)
      const doubt = stored === null ? doubtAboutName(options, view) : checkDirectory(stored, view, `${role}, but ${dataDir}`)
      if (doubt !== null) context.warn(`openStore: ${role}. ${doubt}`)
      context.logger?.info({}, role)
      return store
    } catch (cause) {
      const message = `openStore timed out after ${openTimeoutMs} ms: ${waiting()}`
      const hint = 'Check id, and start a majority of the members with the same secret. openTimeoutMs sets the wait.'
      await store.close()
      throw isDeadline(cause) ? new BalsaError('DEADLINE', message, { hint, cause }) : cause
    } finally {
      clearInterval(timer)
    }
  }

  async #manage(request: ManagementRequest): Promise<unknown> {
    if (request.type === 'backup') return this.#backup(request)
    if (request.type !== 'status' && request.type !== 'metrics') return manageMembership(this.#membership(), request)
    const deadlineMs = Math.min(request.timeoutMs, STATUS_DEADLINE_MS)
    const current = await this.#memberStatus({ deadlineMs }).catch((error: Error) => (isDeadline(error) ? null : Promise.reject(error)))
    return request.type === 'status' ? this.#statusOf(current) : clientMetrics(current)
  }

  async #memberStatus(call: { readonly deadlineMs: number }): Promise<MemberStatus> {
    const answer = await this.ask({ type: 'status', endpoint: null }, call)
    invariant(answer.type === 'status', 'a member responds with its status')
    this.#lastStatus = answer.status
    return answer.status
  }

  /** Reports the serving member's view, but not its name or role, so that no client takes itself for the leader. */
  #statusOf(current: MemberStatus | null): StoreStatus {
    const last = this.#lastStatus
    invariant(last !== undefined, 'an open client has received a status')
    const leader = current?.members.find(({ id }) => id === current.leaderId)
    const through = `client of ${last.name}${leader === undefined ? ', which knows no leader' : ''}`
    return {
      clusterVersion: 1,
      maxClusterVersion: 1,
      ...last,
      name: this.#name,
      memberId: 0,
      role: 'follower',
      ready: leader !== undefined,
      reason: current === null ? ['no member responds', ...this.#access.failures].join('; ') : through,
      leader: leader?.name ?? null,
      leaderId: leader?.id ?? null,
      leaderAddress: leader?.clientAddress ?? '',
      members: last.members.map((member) => ({ ...member, connected: member.id === current?.memberId })),
    }
  }

  #membership(): MembershipAdmin {
    // A read makes the serving member catch up, so that the next `status` shows the change. The change stands even if the read fails.
    const catchUp = (): Promise<void> => this.#read(STATUS_DEADLINE_MS).catch(() => undefined)
    return {
      members: async ({ timeoutMs }) => (await this.#admin.members({ deadlineMs: timeoutMs })).members,
      change: (list, { timeoutMs, force = false }) => this.#admin.changeMembership(list, { deadlineMs: timeoutMs, force }).then(catchUp),
      transfer: (target, { timeoutMs }) => this.#admin.transferLeadership(target, { deadlineMs: timeoutMs }).then(catchUp),
    }
  }

  async #read(deadlineMs: number, stale = false): Promise<void> {
    await this.get(Uint8Array.of(0), { deadlineMs, consistency: stale ? 'stale' : 'linearizable' })
  }

  async #backup(request: BackupRequest): Promise<BackupInfo> {
    const { saveRemoteBackup } = await lateCode('backup', import('./remote-backup.js'))
    // The read moves this client to a member that can serve the backup.
    await this.#read(request.timeoutMs, request.stale)
    return saveRemoteBackup(this.#access, this.#backend.endpoint, request, this.#backend.signal)
  }
}

const isDeadline = (error: unknown): boolean => error instanceof BalsaError && error.code === 'DEADLINE'

/** Returns a warning if the instance may have been meant as a member. A misspelt name cannot be told from a client's, so it still runs. */
function doubtAboutName({ id, dataDir }: Options, { members }: MembersView): string | null {
  if (members.some(({ name }) => name === id)) return 'The cluster has a member of that name: if this is it, add it to members.'
  const absent = members.filter(({ healthy }) => !healthy).map(({ name }) => name)
  return absent.length === 0 || !dataDir
    ? null
    : `The cluster is missing ${absent.join(', ')}: if this instance should be a member, correct its id.`
}

/** Returns a warning if the directory is a removed member's. Otherwise throws CONFIG, rather than abandon a voter or its data. */
function checkDirectory(stored: Identity, { clusterId, members }: MembersView, subject: string): string {
  const hint = 'Correct id or members. If this instance should be a client, give it another dataDir or none.'
  if (stored.clusterId !== clusterId) throw configError(`openStore: ${subject} has the data of another cluster or a single node`, hint)
  const owner = members.find(({ id }) => id === stored.memberId)
  if (owner !== undefined) throw configError(`openStore: ${subject} has the data of member ${owner.name}`, hint)
  return 'Its dataDir has the data of a removed member, which is no longer used.'
}
