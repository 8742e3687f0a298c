import { BalsaError, type Random, type Timer } from '@balsa/raft'
import { encodeCommand } from '../../model/command.js'
import { CLIENT_NONCE_BYTES } from '../../model/limits.js'
import type { CallOptions } from '../store-types.js'
import type { CommandResult } from '../../model/result.js'
import type { StoreAnswer } from './backend.js'
import { Call, type CallEnvironment, type CallOwner } from './call.js'
import { ClientSession } from './client-session.js'

export interface SessionKeeperHandlers {
  onOpen(): void
  /** Opening a session has failed, and will not be retried. */
  onFailed(error: BalsaError): void
}

/** A keep-alive is sent after a third of the TTL without a write response, so the session survives two lost keep-alives. */
const KEEP_ALIVE_FRACTION = 3
const CLOSE_DEADLINE_MS = 1000

/** Opens a session when one is needed, keeps it alive and closes it. */
export class SessionKeeper {
  readonly #environment: CallEnvironment
  readonly #random: Random
  readonly #ttlMs: number
  readonly #handlers: SessionKeeperHandlers
  readonly #running = new Set<Call>()
  #session: ClientSession | null = null
  #opening: Call | null = null
  #keepAliveTimer: Timer | null = null

  constructor(environment: CallEnvironment, random: Random, ttlMs: number, handlers: SessionKeeperHandlers) {
    this.#environment = environment
    this.#random = random
    this.#ttlMs = ttlMs
    this.#handlers = handlers
  }

  /** Returns the open session. If there is none, starts opening one and returns null. */
  need(): ClientSession | null {
    if (this.#session !== null) return this.#session
    if (this.#opening === null) this.#open()
    return null
  }

  /** Cancels a pending request to open a session. Called when no write is waiting for the session. */
  needNone(): void {
    this.#opening?.stop()
  }

  /** The last error of the pending request to open a session, or null. */
  get lastError(): BalsaError | null {
    return this.#opening?.lastError ?? null
  }

  expired(session: ClientSession): void {
    session.alive = false
    if (this.#session !== session) return
    this.#session = null
    this.#keepAliveTimer?.cancel()
  }

  /** Forgets the session without telling the cluster. */
  abandon(): void {
    this.#keepAliveTimer?.cancel()
    this.#session = null
    for (const call of [...this.#running]) call.stop()
  }

  /** Closes the session on a best-effort basis, waiting at most one second. */
  async close(): Promise<void> {
    const session = this.#session
    this.abandon()
    if (session === null) return
    try {
      await new Promise<void>((resolve) => {
        const command = encodeCommand({ type: 'closeSession', session: session.id })
        this.#call(
          command,
          { deadlineMs: CLOSE_DEADLINE_MS },
          () => resolve(),
          () => resolve(),
        )
      })
    } finally {
      for (const call of [...this.#running]) call.stop()
    }
  }

  #open(): void {
    // All attempts carry the same nonce, so that a retry gets the same session.
    const clientNonce = new Uint8Array(CLIENT_NONCE_BYTES)
    for (let at = 0; at < clientNonce.length; at++) clientNonce[at] = Math.floor(this.#random.next() * 256)
    const command = encodeCommand({ type: 'openSession', ttlMs: this.#ttlMs, clientNonce })
    this.#opening = this.#call(
      command,
      { deadlineMs: Number.POSITIVE_INFINITY },
      (result) => this.#opened(result),
      (error) => {
        this.#opening = null
        this.#handlers.onFailed(error)
      },
    )
  }

  #opened(result: CommandResult): void {
    this.#opening = null
    if (result.type !== 'sessionOpened') {
      this.#handlers.onFailed(new BalsaError('MALFORMED', `unexpected response to openSession: ${result.type}`))
      return
    }
    const session = new ClientSession(result.session, result.ttlMs)
    this.#session = session
    this.#armKeepAlive(session)
    this.#handlers.onOpen()
  }

  #armKeepAlive(session: ClientSession): void {
    this.#keepAliveTimer = this.#environment.clock.setTimer(session.ttlMs / KEEP_ALIVE_FRACTION, () => {
      if (this.#session !== session) return
      if (!session.used) this.#keepAlive(session)
      session.used = false
      this.#armKeepAlive(session)
    })
  }

  #keepAlive(session: ClientSession): void {
    const command = encodeCommand({ type: 'keepAlive', session: session.id })
    this.#call(
      command,
      { deadlineMs: session.ttlMs / KEEP_ALIVE_FRACTION },
      () => undefined,
      (error) => {
        if (error.code === 'SESSION_EXPIRED') this.expired(session)
        // After other errors, the next keep-alive or write renews the session or learns that it has expired.
      },
    )
  }

  #call(command: Uint8Array, options: CallOptions, resolve: (result: CommandResult) => void, reject: (error: BalsaError) => void): Call {
    const owner: CallOwner = {
      finished: (call) => this.#running.delete(call),
      blockedBy: () => null,
      sessionExpired: () => undefined,
      attemptFailed: () => undefined,
      retryDue: (call) => call.retry(),
    }
    const resolveResult = (answer: StoreAnswer): void => {
      if (answer.type === 'result') resolve(answer.result)
      else reject(new BalsaError('MALFORMED', `unexpected response to a command: ${answer.type}`))
    }
    // Session commands are idempotent, so their outcome is never reported as unknown.
    const call: Call = new Call(this.#environment, owner, false, options, resolveResult, reject)
    this.#running.add(call)
    call.begin({ type: 'write', command })
    return call
  }
}
