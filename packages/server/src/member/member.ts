import type { Credentials, MemberStatus } from '@balsa/kv'
import { BalsaError, type MemberId, messageOf } from '@balsa/raft'
import { type Divergence, errorFields, type KvReplica, type MemberService, type MemberStore, type Readiness } from '@balsa/service'
import type { MemberMetrics } from '../base/metrics/member-metrics.js'
import type { MemberOptions } from './member-options.js'
import type { MemberHost, OpenPartsOptions } from './member-parts.js'
import type { RunningMember } from './running-member.js'
import type { StartOptions } from './slow-start.js'

/** The implementation is loaded on first use, so that importing this class costs an application almost nothing. */
async function run(host: MemberHost, options: OpenPartsOptions): Promise<RunningMember> {
  const [{ openParts }, { RunningMember }] = await Promise.all([import('./member-parts.js'), import('./running-member.js')])
  return RunningMember.start(await openParts(host, options))
}

const isCorruption = ({ code }: BalsaError): boolean => code === 'CORRUPT' || code === 'MISSING_SEGMENT'

/**
 * A cluster member as a library: what `balsad` runs. Applications that only need the store use `openStore`.
 *
 * A member that finds corruption closes its log, tables and service, and reopens them for repair. `replica`, `service` and
 * `metrics` are new objects afterwards.
 */
export class Member implements AsyncDisposable {
  /** Resolves when the member has stopped: to null after `close()`, otherwise to the fatal error. Never rejects. */
  readonly stopped: Promise<BalsaError | null>
  /** The store with unrestricted rights, for the process that runs this member. */
  readonly store: MemberStore
  readonly #host: MemberHost
  readonly #closeRequest = new AbortController()
  #running: RunningMember
  /** Resolves when `#running` has been replaced or the member has stopped. */
  #superseded: Promise<unknown> = Promise.resolve()
  #closing: Promise<void> | null = null

  private constructor(host: MemberHost, running: RunningMember) {
    this.#host = host
    this.#running = running
    this.store = delegatingStore(() => this.service.store)
    this.stopped = this.#supervise()
  }

  /**
   * Starts a member. It takes part in consensus and listens at once, and is ready when it knows a leader and has caught up.
   * Nothing stays open if the start fails.
   *
   * @throws BalsaError CONFIG (an address is unusable, or the open file limit is too low), DATA_DIRECTORY, LOCKED,
   * IDENTITY_MISMATCH, NEWER_VERSION, CORRUPT, MISSING_SEGMENT, DISK_FULL or IO_ERROR.
   * @example
   * const member = await Member.start(parseConfig(['--data-dir=./data'], {})) // parseConfig is in 'balsa/server'
   * await member.whenReady()
   */
  static async start(options: MemberOptions & StartOptions): Promise<Member> {
    const { openHost } = await import('./member-parts.js')
    const host = await openHost(options)
    try {
      return new Member(host, await run(host, options))
    } catch (error) {
      await host.lock.close()
      throw error
    }
  }

  /** The request path that all protocols share. */
  get service(): MemberService {
    return this.#running.service
  }

  get replica(): KvReplica {
    return this.#running.parts.replica
  }

  get metrics(): MemberMetrics {
    return this.#running.parts.metrics
  }

  /** `host:port` of the client port; empty without one. */
  get clientAddress(): string {
    return this.#running.clientAddress
  }

  get dataDir(): string {
    return this.#host.lock.path
  }

  get readiness(): Readiness {
    return this.#running.readiness
  }

  /** Null unless the state of some member is known to differ from this one at the same log index. */
  get divergence(): Divergence | null {
    return this.service.divergence
  }

  /** The credentials with which this process can log in as a member at the client port `address`. */
  credentials(address: string, challenge: string): Credentials {
    return this.#running.doorkeeper.memberCredentials(address, challenge)
  }

  /** Resolves when the member is first ready, or has stopped before that. */
  async whenReady(): Promise<void> {
    const running = this.#running
    await Promise.race([running.service.whenReady(), this.#superseded])
    if (this.#running !== running) await this.whenReady()
  }

  /** Whether another member has announced a different peer address than the configuration has. */
  hasMoved(id: MemberId): boolean {
    return this.#running.parts.transport.hasMoved(id)
  }

  /** Whether the peer link to another member is up. */
  isConnected(id: MemberId): boolean {
    return this.#running.parts.peersUp.has(id)
  }

  status(): MemberStatus {
    return this.service.status()
  }

  /**
   * Stops gracefully: reports "not ready", transfers leadership, answers the requests in flight and closes everything.
   * Resolves when no socket, timer or file is left. Idempotent.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    this.#closeRequest.abort()
    try {
      await this.#running.close()
    } finally {
      await this.stopped
      await this.#host.lock.close()
    }
  }

  async #supervise(): Promise<BalsaError | null> {
    for (;;) {
      const next = this.#running.ended.then((error) => (error !== null && isCorruption(error) ? this.#reopen(error) : error))
      this.#superseded = next
      const outcome = await next
      if (outcome === 'reopened') continue
      if (outcome !== null) this.#host.settings.logger.error(errorFields(outcome), 'the member has stopped after a fatal error')
      return outcome
    }
  }

  async #reopen(damage: BalsaError): Promise<BalsaError | 'reopened'> {
    const { signal } = this.#closeRequest
    // A failure to close is a consequence of the corruption.
    await this.#running.close().catch(() => undefined)
    try {
      signal.throwIfAborted()
      this.#running = await run(this.#host, { damage, signal, waitForSpace: true })
      if (signal.aborted) await this.#running.close()
      return 'reopened'
    } catch (cause) {
      if (signal.aborted) return damage
      return cause instanceof BalsaError ? cause : new BalsaError('IO_ERROR', `reopening the member failed: ${messageOf(cause)}`, { cause })
    }
  }
}

const delegatingStore = (current: () => MemberStore): MemberStore => ({
  clusterId: current().clusterId,
  memberId: current().memberId,
  get watches() {
    return current().watches
  },
  term: () => current().term(),
  revision: () => current().revision(),
  status: () => current().status(),
  readWithAge: (query, options) => current().readWithAge(query, options),
  execute: (command, options) => current().execute(command, options),
})
