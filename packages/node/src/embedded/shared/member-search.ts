/**
 * Finds the process that runs a shared store's member, or starts the member here. At each poll, the first rule that applies decides:
 *
 * 1. A host has responded: attach to it.
 * 2. A host has the directory's lock, or another opening is starting the member: wait.
 * 3. Another opening is the successor (`successorOf`): give it a moment to claim the start.
 * 4. Claim the start (start-claim.ts), and start the member.
 *
 * For example, `server` runs the member and is killed. Its successor is `mail`, which comes to rule 4 at once. `cron` waits under rule 3
 * until it sees the claim, then under rule 2, and then attaches. If `mail` is blocked and claims nothing, `cron` goes on to rule 4.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { SocketEntry, SocketsDirectory } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import { IDENTITY_NAME } from '@balsa/raft/internal'
import { codeOf, messageOf } from '@balsa/util/internal'
import { MemberThread } from '../member-thread.js'
import type { OpenContext } from '../opening.js'
import type { StoreSettings } from '../store-options.js'
import { type Attachment, HostDials } from './host-dials.js'
import { type AwaitedProcess, waitingFor } from './obstacles.js'
import { type Opener, successorOf } from './openings.js'
import { claimStart, type Withdraw } from './start-claim.js'

/** How many polls the successor has for its claim. If it is late, another opening runs the member, and there is still only one start. */
const SUCCESSOR_POLLS = 8
/** How long one thread of an open store waits for a process that does not share. */
const LOCKED_WAIT_MS = 60_000
/** An opening fails with these after its time limit. A takeover has none. */
const OUTLASTED_BY_TAKEOVER: ReadonlySet<unknown> = new Set(['LOCKED', 'NO_SPACE'])
const SHORTAGES: ReadonlySet<unknown> = new Set(['EMFILE', 'ENFILE', 'ENOMEM'])

export type Route = MemberThread | Attachment

export interface SearchPlan {
  readonly sockets: SocketsDirectory
  readonly settings: StoreSettings
  readonly opener: Opener
  readonly context: OpenContext
  readonly useWorker: boolean
}

export class MemberSearch {
  static #running = 0
  readonly #plan: SearchPlan
  readonly #departed: Route | null
  readonly #dials: HostDials
  readonly #timeoutMs: number
  readonly #startMs = performance.now()
  #successorPolls = 0
  #awaited: AwaitedProcess | undefined
  #locked: BalsaError | null = null

  /** `departed` is the route that was lost, or null while the store opens. A takeover has no time limit: each waiting call has its own. */
  constructor(plan: SearchPlan, departed: Route | null) {
    this.#plan = plan
    this.#departed = departed
    this.#dials = new HostDials(plan.sockets, plan.opener.role)
    this.#timeoutMs = departed === null ? plan.settings.openTimeoutMs + (plan.settings.waitForDataDirMs ?? 0) : Infinity
  }

  get isWaitingForAnother(): boolean {
    return this.#awaited !== undefined
  }

  /** What the search waits for. */
  get obstacle(): BalsaError {
    const { sockets } = this.#plan
    if (this.#locked !== null) return new BalsaError('UNAVAILABLE', this.#locked.message, { hint: this.#locked.hint })
    if (this.#awaited !== undefined) return waitingFor(sockets, this.#awaited)
    const hint = 'Retry, or allow more time.'
    return new BalsaError('UNAVAILABLE', `no process has started the store in ${sockets.dataDir} yet`, { hint })
  }

  async run(): Promise<Route> {
    const { signal } = this.#plan.context
    signal.addEventListener('abort', this.#dials.wake)
    MemberSearch.#running++
    try {
      for (;;) {
        this.#dials.stores = Math.max(this.#dials.stores, MemberSearch.#running)
        const route = await this.#poll().catch((cause: unknown) => this.#tolerate(cause))
        if (route !== null) return route
        this.#checkTime()
        await this.#dials.pause(this.#awaited === undefined || this.#awaited.as === 'successor' ? 'fast' : 'slow')
      }
    } finally {
      MemberSearch.#running--
      signal.removeEventListener('abort', this.#dials.wake)
      this.#dials.reset()
    }
  }

  async #poll(): Promise<Route | null> {
    const { sockets, opener } = this.#plan
    this.#check()
    const attachment = await this.#dials.poll()
    if (attachment !== null) return attachment
    this.#awaited = await this.#findAwaited()
    if (this.#awaited?.as === 'host') this.#locked = null
    if (this.#awaited !== undefined) return null
    const withdraw = await claimStart(sockets, opener, this.#dials.has)
    return withdraw === null ? null : this.#start(withdraw)
  }

  async #findAwaited(): Promise<AwaitedProcess | undefined> {
    const { lockHolder, starter } = this.#dials
    if (lockHolder !== undefined) return { as: 'host', entry: lockHolder }
    if (starter !== undefined) return { as: 'starter', entry: starter }
    const successor = await this.#successor()
    return successor && { as: 'successor', entry: successor }
  }

  /** Returns the opening to which this one leaves the start for now. A tool leaves it to the applications for as long as one is open. */
  async #successor(): Promise<SocketEntry | undefined> {
    const { sockets, opener } = this.#plan
    const departed = this.#departed
    if (opener.role === 'app' && (departed === null || this.#successorPolls++ >= SUCCESSOR_POLLS)) return undefined
    const successor = await successorOf(sockets, departed instanceof MemberThread ? undefined : departed?.greeting.openedMs)
    return successor?.token === opener.token ? undefined : successor
  }

  /** Returns null if the search must go on, as when another process has the lock. */
  async #start(withdraw: Withdraw): Promise<MemberThread | null> {
    const { settings, opener, context, useWorker } = this.#plan
    const isTakeover = this.#departed !== null
    const waitForDataDirMs = isTakeover ? LOCKED_WAIT_MS : settings.waitForDataDirMs
    // Give up the claim while a process that does not share has the lock, so that the other openings find that out too.
    const onLocked = (error: BalsaError): void => {
      if (isTakeover) this.#locked = error
      void withdraw()
    }
    try {
      return await MemberThread.open({ ...settings, waitForDataDirMs, opener }, { ...context, onLocked }, useWorker)
    } catch (error) {
      if (codeOf(error) === 'UNAVAILABLE' || (isTakeover && OUTLASTED_BY_TAKEOVER.has(codeOf(error)))) return null
      throw error
    } finally {
      this.#dials.reset()
      await withdraw()
    }
  }

  #check(): void {
    const { sockets, context } = this.#plan
    if (context.signal.aborted)
      throw new BalsaError('ABORTED', `openStore was aborted: ${this.obstacle.message}`, { cause: context.signal.reason })
    // Otherwise an open store would go on with an empty directory, or with another store's.
    if (!sockets.isIntact || (this.#departed !== null && !existsSync(join(sockets.dataDir, IDENTITY_NAME))))
      throw new BalsaError('DATA_DIRECTORY', `files in ${sockets.dataDir} were deleted or moved while the store was open`, {
        hint: 'Stop every process that shares the directory before you change it.',
      })
  }

  #checkTime(): void {
    if (performance.now() - this.#startMs < this.#timeoutMs) return
    const { message, hint } = this.obstacle
    throw new BalsaError('DEADLINE', `opening the store timed out after ${this.#timeoutMs} ms: ${message}`, { hint })
  }

  /** Lets the search go on after a shortage of descriptors or memory. Throws after any other failure. */
  #tolerate(cause: unknown): null {
    this.#check()
    if (SHORTAGES.has(codeOf(cause instanceof BalsaError ? cause.cause : cause))) return null
    throw cause instanceof BalsaError ? cause : new BalsaError('IO_ERROR', `cannot reach the shared store: ${messageOf(cause)}`, { cause })
  }
}
