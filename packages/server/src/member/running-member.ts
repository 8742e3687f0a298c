import { crc32, dialerFor, NodeFileSystem } from '@balsa/host'
import { type BalsaError, isDamage, type Timer } from '@balsa/raft'
import { DEFAULT_CLIENT_LIMITS, MemberService, type Readiness } from '@balsa/service'
import { Doorkeeper } from '../auth/doorkeeper.js'
import { formatId } from '../base/ids.js'
import { errorFields } from '../base/logger.js'
import { explained, watchDirectory } from './member-watch.js'
import { openFileLimit, withinOpenFiles } from './open-files.js'
import type { Parts } from './member-parts.js'
import type { ClientEndpoint } from './client-endpoint.js'
import { VERSION } from '../base/version.js'
import { hasClientPort } from './member-options.js'

/** A member from the opening of its parts until they are closed: service, authenticator and client endpoint. */
export class RunningMember {
  readonly parts: Parts
  readonly service: MemberService
  readonly doorkeeper: Doorkeeper
  /** Resolves when consensus has stopped: to null after `close`, otherwise to the fatal error. */
  readonly ended: Promise<BalsaError | null>
  readonly #directoryWatch: Timer
  #endpoint: ClientEndpoint | null = null
  #fatal: BalsaError | null = null
  #closing: Promise<void> | null = null

  private constructor(parts: Parts) {
    const { options, clock, replica, directory, fate } = parts
    this.parts = parts
    this.#directoryWatch = watchDirectory(options.fileSystem ?? new NodeFileSystem(), directory.path, fate, clock)
    this.ended = Promise.race([fate.sealed, replica.closed]).then((reason) => this.#end(reason))
    this.doorkeeper = new Doorkeeper({
      guard: parts.machine.guard,
      clusterId: options.clusterId,
      tokenTtlMs: options.tokenTtlMs,
      jwtTokens: options.jwtTokens,
      ownAddresses: () => [options.advertiseClient ?? this.clientAddress, this.clientAddress],
      catchUp: () => this.service.catchUp(),
    })
    this.service = this.#createService()
    parts.hooks.service = this.service
  }

  /** Takes over the parts, and closes them if it cannot listen. */
  static async start(parts: Parts): Promise<RunningMember> {
    const member = new RunningMember(parts)
    try {
      if (hasClientPort(parts.options)) await member.#listen()
      return member
    } catch (error) {
      await member.close()
      throw error
    }
  }

  get clientAddress(): string {
    return this.#endpoint?.address ?? ''
  }

  get readiness(): Readiness {
    if (this.#fatal !== null) return { ready: false, reason: `stopped after a fatal error: ${this.#fatal.code}` }
    return this.service.readiness
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #end(reason: BalsaError | null): Promise<BalsaError | null> {
    const { options, directory, replica } = this.parts
    // Closing ends the wait for space. The next start repeats that write from the log.
    const isAbandonedWrite = this.#closing !== null && reason?.code === 'DISK_FULL'
    const error = reason === null || isAbandonedWrite ? null : explained(reason, options.name, options.memberId, directory.path)
    this.#fatal = error
    this.service.beginShutdown()
    this.#directoryWatch.cancel()
    if (error === null) return null
    // The error may have come from outside the replica, which would keep running.
    await replica.close().catch(() => undefined)
    return error
  }

  async #close(): Promise<void> {
    const { replica, directory, logger } = this.parts
    this.service.beginShutdown()
    const others = replica.status().configuration.voters.length > 1
    if (this.#fatal === null && replica.status().role === 'leader' && others) {
      const timeoutMs = 2 * this.parts.options.electionTimeoutMs
      await replica.transferLeadership(null, { timeoutMs }).then(
        (successor) => logger.info({ successor: formatId(successor) }, 'leadership transferred'),
        (error: unknown) => logger.warn(errorFields(error), 'leadership transfer failed; the other members will elect a leader'),
      )
    }
    await this.#endpoint?.close()
    this.service.close()
    await this.doorkeeper.close()
    try {
      await replica.close()
    } finally {
      await directory.close()
    }
  }

  async #listen(): Promise<void> {
    // Most of the server's code, which an embedded member without a client port never needs.
    const { ClientEndpoint } = await import('./client-endpoint.js')
    // Corruption starts a repair, which a restart would only interrupt.
    const fatal = (): string | null => {
      const code = this.#fatal?.code ?? null
      return isDamage(this.#fatal) ? null : code
    }
    const health = { readiness: () => this.readiness, fatal }
    this.#endpoint = new ClientEndpoint(this.parts, this.service, this.doorkeeper, health)
    await this.#endpoint.listen()
  }

  #createService(): MemberService {
    const { options, clock, random, replica, machine, metrics, logger, transport } = this.parts
    const { limits, warning } = withinOpenFiles({ ...DEFAULT_CLIENT_LIMITS, ...options.clientLimits }, openFileLimit())
    if (warning !== null && hasClientPort(options)) logger.warn({}, warning)
    return new MemberService({
      ...options,
      replica,
      machine,
      clock,
      random,
      crc32,
      metrics,
      version: VERSION,
      disk: this.parts.health.space,
      authenticator: this.doorkeeper,
      clientLimits: limits,
      clientAddress: () => options.advertiseClient ?? this.clientAddress,
      peerClientAddress: (id) => transport.clientAddressOf(id),
      dialer: dialerFor(clock, options.clientTls?.source ?? null),
    })
  }
}
