/**
 * A search's connections to the hosts and claims in the sockets directory. Each is sent a request to attach. A host responds when its
 * member is ready, and a claim sends heartbeats until it is withdrawn.
 *
 * Silence is counted in polls, not in milliseconds. For example, if `mail` is blocked for ten seconds while `web` starts the member, the
 * heartbeats of `web` wait unread in a buffer. That costs `web` one poll, so `mail` does not take it for suspended.
 */
import type { Socket } from 'node:net'
// Not the globals, which a test's fake timers replace.
import { clearTimeout, setTimeout } from 'node:timers'
import type { SocketEntry, SocketsDirectory } from '@balsa/host/internal'
import { codeOf } from '@balsa/raft/internal'
import { greet, type Greeting } from './handshake.js'
import { isClaim, MEMBER_PREFIX, type Role } from './openings.js'

/** The pause between two polls while a host or claim is awaited. Its response, or the end of its connection, cuts the pause short. */
const SLOW_POLL_MS = 250
/** The average pause otherwise. It varies, so that two openings that have withdrawn their claims do not collide again. */
const FAST_POLL_MS = 50
/** A claim, or a host without the lock, is passed over after this many polls without a sign of life. It may be suspended. */
const SILENT_POLLS = 8

export interface Attachment {
  readonly entry: SocketEntry
  readonly socket: Socket
  readonly greeting: Greeting
}

interface Dial {
  readonly entry: SocketEntry
  /** Null between two connections. */
  socket: Socket | null
  silentPolls: number
  failures: number
  isDead: boolean
}

export class HostDials {
  readonly #sockets: SocketsDirectory
  readonly #role: Role
  readonly #dials = new Map<string, Dial>()
  #attached: Attachment | null = null
  #hasNews = false
  #endPause: () => void = () => undefined

  constructor(sockets: SocketsDirectory, role: Role) {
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
    for (const [name, dial] of this.#dials) {
      dial.silentPolls++
      if (dial.socket === null && !listed.some((entry) => entry.name === name)) this.#dials.delete(name)
    }
    for (const entry of listed) {
      const dial = this.#dials.get(entry.name) ?? { entry, socket: null, silentPolls: 0, failures: 0, isDead: false }
      this.#dials.set(entry.name, dial)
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

  /** A claim or host that has appeared, or sent a heartbeat, within the last polls. */
  get starter(): SocketEntry | undefined {
    return this.#living().find(({ silentPolls }) => silentPolls < SILENT_POLLS)?.entry
  }

  async pause(pace: 'slow' | 'fast'): Promise<void> {
    if (!this.#hasNews) {
      const timer = setTimeout(this.wake, pace === 'slow' ? SLOW_POLL_MS : FAST_POLL_MS * (0.5 + Math.random()))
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
    dial.socket = socket.once('connect', () => (dial.isDead = false)).on('data', () => (dial.silentPolls = 0))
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
