/**
 * Finds the process that runs a shared store's member, or starts the member here. Only the directory's lock decides who runs it. The
 * openings take turns in asking for the lock merely because each attempt costs a thread.
 */
import { existsSync } from 'node:fs'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { SocketEntry, SocketsDirectory } from '@balsa/host/internal'
import { BalsaError, IDENTITY_NAME, messageOf } from '@balsa/raft'
import { codeOf } from '@balsa/raft/internal'
import { MemberThread } from '../member-thread.js'
import type { OpenContext } from '../opening.js'
import type { StoreSettings } from '../store-options.js'
import { greet, type Greeting, MEMBER_PREFIX } from './handshake.js'
import { firstAlive, isAnyAlive, listOpeners, type Opener } from './openings.js'

const POLL_MS = 15
/** Enough for a thread to load its code and listen. After each such period, twice as many openings may try. */
const TURN_MS = 400
/** How long to wait for a host that does not have the lock. It may have been suspended before it asked. */
const PATIENCE_MS = 2000
/** How long one thread of an open store waits for a process that does not share. */
const LOCKED_WAIT_MS = 60_000
const SHORTAGES: ReadonlySet<unknown> = new Set(['EMFILE', 'ENFILE', 'ENOMEM'])

export interface Attachment {
  readonly entry: SocketEntry
  readonly socket: Socket
  readonly greeting: Greeting
}

export type Route = MemberThread | Attachment

export interface SearchPlan {
  readonly sockets: SocketsDirectory
  readonly settings: StoreSettings
  readonly opener: Opener
  readonly context: OpenContext
  readonly useWorker: boolean
}

export const notResponding = ({ pid }: SocketEntry, dataDir: string): BalsaError =>
  new BalsaError('UNAVAILABLE', `process ${pid}, which runs the store in ${dataDir}, does not respond`, {
    hint: `If it is suspended, resume it (kill -CONT ${pid}) or end it. Another process then takes over.`,
  })

export class MemberSearch {
  readonly #plan: SearchPlan
  readonly #isTakeover: boolean
  readonly #timeoutMs: number
  readonly #startMs = performance.now()
  /** The host whose greeting is awaited. */
  #awaited: SocketEntry | undefined
  #locked: BalsaError | null = null

  /** A search for a takeover has no time limit: each waiting call has its own. */
  constructor(plan: SearchPlan, occasion: 'opening' | 'takeover') {
    this.#plan = plan
    this.#isTakeover = occasion === 'takeover'
    this.#timeoutMs = this.#isTakeover ? Infinity : plan.settings.openTimeoutMs + (plan.settings.waitForDataDirMs ?? 0)
  }

  get isWaitingForHost(): boolean {
    return this.#awaited !== undefined
  }

  /** What the search waits for. */
  get obstacle(): BalsaError {
    const { dataDir } = this.#plan.sockets
    if (this.#locked !== null) return new BalsaError('UNAVAILABLE', this.#locked.message, { hint: this.#locked.hint })
    if (this.#awaited !== undefined) return notResponding(this.#awaited, dataDir)
    return new BalsaError('UNAVAILABLE', `no process has started the store in ${dataDir} yet`, { hint: 'Retry, or allow more time.' })
  }

  async run(): Promise<Route> {
    for (;;) {
      try {
        this.#check()
        const found = await this.#attach(await this.#turnMs())
        const route = found === 'own turn' ? await this.#start() : found
        if (route !== null) return route
      } catch (cause) {
        this.#check()
        if (cause instanceof BalsaError) throw cause
        if (!SHORTAGES.has(codeOf(cause))) throw new BalsaError('IO_ERROR', `cannot reach the shared store: ${messageOf(cause)}`, { cause })
      }
      this.#checkTime()
      await sleep(POLL_MS)
    }
  }

  #check(): void {
    const { sockets, context } = this.#plan
    if (context.signal.aborted)
      throw new BalsaError('ABORTED', `openStore was aborted: ${this.obstacle.message}`, { cause: context.signal.reason })
    // Otherwise an open store would go on with an empty directory, or with another store's.
    if (!sockets.isIntact || (this.#isTakeover && !existsSync(join(sockets.dataDir, IDENTITY_NAME))))
      throw new BalsaError('DATA_DIRECTORY', `files in ${sockets.dataDir} were deleted or moved while the store was open`, {
        hint: 'Stop every process that shares the directory before you change it.',
      })
  }

  /** Returns how long to leave the member to others. At a takeover the newest opening is first, because a deploy ends the older ones. */
  async #turnMs(): Promise<number> {
    const { sockets, opener } = this.#plan
    const all = listOpeners(sockets)
    const apps = all.filter(({ role }) => role === 'app')
    if (opener.role === 'tool' && (await isAnyAlive(sockets, apps))) return Infinity
    const line = all.filter(({ role }) => role === opener.role).map((entry) => ({ ...entry, createdMs: sockets.createdMs(entry) }))
    line.sort((a, b) => a.createdMs - b.createdMs || (a.token < b.token ? -1 : 1))
    if (this.#isTakeover) line.reverse()
    const ahead = line.slice(0, Math.max(0, line.map(({ token }) => token).indexOf(opener.token)))
    return TURN_MS * Math.log2(1 + ahead.length - (await firstAlive(sockets, ahead)))
  }

  /** Greets every host that appears, and returns the first that responds. Returns null if the turns must be counted again. */
  async #attach(turnMs: number): Promise<Attachment | 'own turn' | null> {
    const { sockets, opener } = this.#plan
    const startMs = performance.now()
    const dials = new HostDials(sockets, opener)
    try {
      for (;;) {
        await dials.greetNew()
        const { attached, awaited } = dials
        if (attached !== null) return dials.keep(attached)
        const holder = awaited.find((entry) => sockets.hasLock(entry))
        this.#awaited = holder ?? awaited[0]
        if (holder !== undefined) this.#locked = null
        const waitedMs = performance.now() - startMs
        const isOver = awaited.length === 0 && (dials.hasLostOne || (turnMs === Infinity && waitedMs >= TURN_MS))
        if (!isOver && holder === undefined && waitedMs >= turnMs + (awaited.length === 0 ? 0 : PATIENCE_MS)) return 'own turn'
        if (isOver) return null
        this.#checkTime()
        await sleep(POLL_MS)
        this.#check()
      }
    } finally {
      dials.close()
    }
  }

  #checkTime(): void {
    if (performance.now() - this.#startMs < this.#timeoutMs) return
    const { message, hint } = this.obstacle
    throw new BalsaError('DEADLINE', `opening the store timed out after ${this.#timeoutMs} ms: ${message}`, { hint })
  }

  /** Returns null if another process has the lock. */
  async #start(): Promise<MemberThread | null> {
    const { settings, opener, context, useWorker } = this.#plan
    const whileOpen = this.#locked === null ? 0 : LOCKED_WAIT_MS
    const waitForDataDirMs = this.#isTakeover ? whileOpen : settings.waitForDataDirMs
    try {
      return await MemberThread.open({ ...settings, waitForDataDirMs, opener }, context, useWorker)
    } catch (error) {
      if (error instanceof BalsaError && error.code === 'LOCKED' && this.#isTakeover) this.#locked = error
      else if (codeOf(error) !== 'UNAVAILABLE') throw error
      return null
    }
  }
}

/** The connections of one round of a search. */
class HostDials {
  attached: Attachment | null = null
  /** Whether a host has closed its connection without a greeting. */
  hasLostOne = false
  readonly #sockets: SocketsDirectory
  readonly #opener: Opener
  readonly #seen = new Set<string>()
  readonly #open = new Map<Socket, SocketEntry>()

  constructor(sockets: SocketsDirectory, opener: Opener) {
    this.#sockets = sockets
    this.#opener = opener
  }

  get awaited(): SocketEntry[] {
    return [...this.#open.values()]
  }

  async greetNew(): Promise<void> {
    for (const entry of this.#sockets.list(MEMBER_PREFIX).filter(({ name }) => !this.#seen.has(name))) {
      this.#seen.add(entry.name)
      if (!(await this.#sockets.isAlive(entry))) continue
      const socket = this.#sockets.connect(entry)
      this.#open.set(socket, entry)
      greet(socket, entry.name, { purpose: 'attach', role: this.#opener.role }).then(
        (greeting) => void (this.attached = { entry, socket, greeting: greeting as Greeting }),
        (error: unknown) => {
          this.#open.delete(socket.destroy())
          // On macOS, the entry of a thread that was terminated counts as alive for as long as its process runs.
          this.hasLostOne ||= codeOf(error) !== 'ECONNREFUSED'
        },
      )
    }
  }

  /** Exempts the attachment from `close`. */
  keep(attachment: Attachment): Attachment {
    this.#open.delete(attachment.socket)
    return attachment
  }

  close(): void {
    for (const socket of this.#open.keys()) socket.destroy()
  }
}
