/**
 * A search's connections to the hosts and claims in the sockets directory. Each is sent a request to attach. A host responds when its
 * member is ready, and a claim never does.
 */
import type { Socket } from 'node:net'
// Not the globals, which a test's fake timers replace.
import { clearTimeout, setTimeout } from 'node:timers'
import type { SocketEntry, SocketsDirectory } from '@balsa/host/internal'
import { codeOf } from '@balsa/util/internal'
import { greet, type Greeting } from './handshake.js'
import { isClaim, MEMBER_PREFIX, type OpenerRole } from './openings.js'

/** The pause between two polls while a host or claim is awaited. Its response, or the end of its connection, cuts the pause short. */
const SLOW_POLL_MS = 250
/** The average pause otherwise. It varies, so that two openings that have withdrawn their claims do not collide again. */
const FAST_POLL_MS = 50
/** A claim is passed over after this long. Each further claim doubles that, as starts slow each other. */
const CLAIM_MS = 1000
/** Further stores add no time, so that a suspended claimant does not outlast the default `openTimeoutMs`. */
const MAX_STORES = 15

export interface Attachment {
  readonly entry: SocketEntry
  readonly socket: Socket
  readonly greeting: Greeting
}

interface Dial {
  readonly entry: SocketEntry
  /** Null between two connections. */
  socket: Socket | null
  /** The sum of the pauses that have run out since the entry was first listed. Time in which this thread was blocked does not count. */
  awaitedMs: number
  failures: number
  isDead: boolean
}

export class HostDials {
  /** The most stores for which this process has searched at once. It multiplies a claim's time, because the claimant starts as many. */
  stores = 1
  readonly #sockets: SocketsDirectory
  readonly #role: OpenerRole
  readonly #dials = new Map<string, Dial>()
  #attached: Attachment | null = null
  #hasNews = false
  #endPause: () => void = () => undefined

  constructor(sockets: SocketsDirectory, role: OpenerRole) {
    this.#sockets = sockets
    this.#role = role
  }

  /** Connects to every entry that has no connection. Once a host has responded, returns its connection, which the caller then owns. */
  async poll(): Promise<Attachment | null> {
    const attached = this.#attached
    if (attached !== null) {
      this.#attached = null
      this.#dials.delete(attached.entry.name)
      return attached
    }
    const listed = this.#sockets.list(MEMBER_PREFIX)
    for (const [name, dial] of this.#dials)
      if (dial.socket === null && !listed.some((entry) => entry.name === name)) this.#dials.delete(name)
    for (const entry of listed) {
      const dial = this.#dials.getOrInsertComputed(entry.name, () => ({ entry, socket: null, awaitedMs: 0, failures: 0, isDead: false }))
      if (dial.socket !== null) continue
      if (await this.#sockets.isAlive(entry)) this.#connect(dial)
      else dial.isDead = true
    }
    return null
  }

  /** Whether the last poll has seen this entry. */
  readonly has = (name: string): boolean => this.#dials.has(name)

  /** The host that has the directory's lock. No other can start, even if this one is suspended. */
  get lockHolder(): SocketEntry | undefined {
    return this.#living().find(({ entry }) => !isClaim(entry) && this.#sockets.hasLock(entry))?.entry
  }

  /** A claim that still has time. */
  get starter(): SocketEntry | undefined {
    const claims = this.#living().filter(({ entry }) => isClaim(entry))
    const limitMs = Math.min(this.stores, MAX_STORES) * CLAIM_MS * 2 ** Math.max(0, claims.length - 1)
    return claims.find(({ awaitedMs }) => awaitedMs < limitMs)?.entry
  }

  async pause(pace: 'slow' | 'fast'): Promise<void> {
    if (!this.#hasNews) {
      const pauseMs = pace === 'slow' ? SLOW_POLL_MS : FAST_POLL_MS * (0.5 + Math.random())
      const timer = setTimeout(() => {
        for (const dial of this.#dials.values()) dial.awaitedMs += pauseMs
        this.wake()
      }, pauseMs)
      await new Promise<void>((resolve) => (this.#endPause = resolve))
      clearTimeout(timer)
    }
    this.#hasNews = false
  }

  /** Ends the current pause, or skips the next one. */
  readonly wake = (): void => {
    this.#hasNews = true
    this.#endPause()
  }

  /** Closes all connections, and forgets what they have shown. */
  reset(): void {
    for (const { socket } of this.#dials.values()) socket?.destroy()
    this.#dials.clear()
    this.#attached = null
  }

  #living(): Dial[] {
    return [...this.#dials.values()].filter(({ isDead }) => !isDead)
  }

  #connect(dial: Dial): void {
    const { entry } = dial
    const socket = this.#sockets.connect(entry)
    dial.socket = socket.once('connect', () => (dial.isDead = false))
    greet(socket, entry.name, { purpose: 'attach', role: this.#role }).then(
      (greeting) => {
        this.#attached = { entry, socket, greeting: greeting as Greeting }
        this.wake()
      },
      (error: unknown) => {
        socket.destroy()
        dial.socket = null
        // On macOS, the entry of a thread that was terminated counts as alive for as long as its process runs.
        dial.isDead = codeOf(error) === 'ECONNREFUSED'
        // Only the first failure is news. Waking at each one would redial without a pause.
        if (dial.failures++ === 0) this.wake()
      },
    )
  }
}
