import { crc32, dialerFor, NodeFileSystem } from '@balsa/host'
import type { Credentials, MemberStatus } from '@balsa/kv'
import type { BalsaError, MemberId, Timer } from '@balsa/raft'
import { DEFAULT_CLIENT_LIMITS, type Divergence, type KvReplica, MemberService, type MemberStore, type Readiness } from '@balsa/service'
import { Doorkeeper } from '../auth/doorkeeper.js'
import { formatId } from '../base/ids.js'
import { errorFields } from '../base/logger.js'
import type { MemberMetrics } from '../base/metrics/member-metrics.js'
import { explained, watchDirectory } from './member-watch.js'
import type { MemberOptions } from './member-options.js'
import { openFileLimit, withinOpenFiles } from './open-files.js'
import { openParts, type Parts } from './member-parts.js'
import { ClientEndpoint } from './client-endpoint.js'
import { VERSION } from '../base/version.js'

/**
 * A member process as a library: data directory, log, consensus, store, and one port for clients and operators.
 */
export class Member implements AsyncDisposable {
  /** Resolves when the member has stopped: with null after `close()`, with the fatal error that stopped it otherwise. Never rejects. */
  readonly stopped: Promise<BalsaError | null>
  readonly metrics: MemberMetrics
  /** The store with unrestricted rights, for the process that runs this member. */
  readonly store: MemberStore
  /** The request path that all protocols share. */
  readonly service: MemberService
  readonly #parts: Parts
  readonly #doorkeeper: Doorkeeper
  readonly #endpoint: ClientEndpoint
  readonly #directoryWatch: Timer
  #fatal: BalsaError | null = null
  #closing: Promise<void> | null = null

  private constructor(parts: Parts) {
    const { options, clock, metrics, replica } = parts
    this.#parts = parts
    this.metrics = metrics
    this.#directoryWatch = watchDirectory(options.fileSystem ?? new NodeFileSystem(), this.dataDir, parts.fate, clock)
    this.stopped = Promise.race([parts.fate.sealed, replica.closed]).then((reason) => this.#stop(reason))
    this.#doorkeeper = new Doorkeeper({
      guard: parts.machine.guard,
      clusterId: options.clusterId,
      ownAddresses: () => [options.advertiseClient ?? this.clientAddress, this.clientAddress],
      catchUp: () => this.service.catchUp(),
    })
    this.service = this.#createService()
    this.store = this.service.store
    const health = { readiness: () => this.readiness, fatal: () => this.#fatal?.code ?? null }
    this.#endpoint = new ClientEndpoint(parts, this.service, this.#doorkeeper, health)
  }

  /**
   * Starts a member; it then takes part in consensus and listens for clients, but is not ready before it knows a leader and has caught up.
   * Errors (fatal): CONFIG (an address cannot be listened on, or the process may open too few files), DATA_DIRECTORY, LOCKED,
   * IDENTITY_MISMATCH, CORRUPT, MISSING_SEGMENT, DISK_FULL, IO_ERROR. Nothing stays open when it fails.
   */
  static async start(options: MemberOptions): Promise<Member> {
    const member = new Member(await openParts(options))
    await member.#listen()
    return member
  }

  /** `host:port` of the client port. */
  get clientAddress(): string {
    return this.#endpoint.address
  }

  get dataDir(): string {
    return this.#parts.directory.path
  }

  get readiness(): Readiness {
    if (this.#fatal !== null) return { ready: false, reason: `stopped after a fatal error: ${this.#fatal.code}` }
    return this.service.readiness
  }

  /** With which the process that this member runs in can be a client of the member at `address`, as a member itself. */
  credentials(address: string, challenge: string): Credentials {
    return this.#doorkeeper.memberCredentials(address, challenge)
  }

  /** What is known of states that differ although the logs are equal; null = nothing. */
  get divergence(): Divergence | null {
    return this.service.divergence
  }

  /** Resolves when the member is ready for the first time, or has stopped before that. */
  whenReady(): Promise<void> {
    return Promise.race([this.service.whenReady(), this.stopped.then(() => undefined)])
  }

  get replica(): KvReplica {
    return this.#parts.replica
  }

  /** Whether another member is known to be elsewhere than the log says. */
  hasMoved(id: MemberId): boolean {
    return this.#parts.transport.hasMoved(id)
  }

  status(): MemberStatus {
    return this.service.status()
  }

  /**
   * Stops gracefully: not ready any more, no new requests, leadership handed to another member, requests under way answered, then
   * everything closed. Resolves when no socket, timer or file is left. May be called again.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #stop(reason: BalsaError | null): Promise<BalsaError | null> {
    const { options, logger, replica } = this.#parts
    const error = reason === null ? null : explained(reason, options.name, options.memberId, this.dataDir)
    this.#fatal = error
    this.service.beginShutdown()
    this.#directoryWatch.cancel()
    if (error === null) return null
    logger.error(errorFields(error), 'the member has stopped after a fatal error')
    // When its fate was sealed, the replica itself would go on.
    await replica.close().catch(() => undefined)
    return error
  }

  async #close(): Promise<void> {
    const { replica, directory, logger } = this.#parts
    this.service.beginShutdown()
    const others = replica.status().configuration.voters.length > 1
    if (this.#fatal === null && replica.status().role === 'leader' && others) {
      const timeoutMs = 2 * this.#parts.options.electionTimeoutMs
      await replica.transferLeadership(null, { timeoutMs }).then(
        (successor) => logger.info({ successor: formatId(successor) }, 'leadership handed over'),
        (error: unknown) => logger.warn(errorFields(error), 'leadership could not be handed over: the others will elect a leader'),
      )
    }
    await this.#endpoint.close()
    this.service.close()
    await this.#doorkeeper.close()
    try {
      await replica.close()
    } finally {
      await directory.close()
    }
  }

  async #listen(): Promise<void> {
    try {
      await this.#endpoint.listen()
    } catch (error) {
      await this.close()
      throw error
    }
  }

  #createService(): MemberService {
    const { options, clock, random, replica, machine, metrics, logger, transport } = this.#parts
    const { limits, warning } = withinOpenFiles({ ...DEFAULT_CLIENT_LIMITS, ...options.clientLimits }, openFileLimit())
    if (warning !== null) logger.warn({}, warning)
    return new MemberService({
      ...options,
      replica,
      machine,
      clock,
      random,
      crc32,
      metrics,
      version: VERSION,
      authenticator: this.#doorkeeper,
      clientLimits: limits,
      clientAddress: () => options.advertiseClient ?? this.clientAddress,
      peerClientAddress: (id) => transport.clientAddressOf(id),
      dialer: dialerFor(clock, options.clientTls?.source ?? null),
    })
  }
}
