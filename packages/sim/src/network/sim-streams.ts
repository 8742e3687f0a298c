import type { SeededRandom } from '@balsa/raft'
import type { Connection, ConnectionHandlers, Dialer } from '@balsa/raft/internal'
import type { Coverage } from '../world/coverage.js'
import type { EventOwner, Scheduler } from '../world/scheduler.js'

/** The conditions of the byte streams between clients and members. */
export interface StreamConditions {
  delayMs: number
  tailMs: number
  /** The probability per chunk that the connection breaks. The other side may notice much later. */
  resetRate: number
  /** The size limit of the first chunks of a write. A larger write is split into a few chunks. */
  maxPieceBytes: number
  /** The probability per chunk of a flipped bit, which the frame's checksum must detect. */
  corruptionRate: number
}

export const CALM_STREAMS: StreamConditions = { delayMs: 0.5, tailMs: 0.3, resetRate: 0, maxPieceBytes: Infinity, corruptionRate: 0 }

/** Called for each incoming connection; `onOpen` of the returned handlers follows. */
export type Acceptor = (connection: Connection) => ConnectionHandlers

interface Listener {
  readonly owner: EventOwner
  readonly acceptor: Acceptor
  readonly ends: Set<StreamEnd>
}

/** How long a broken connection can stay half-open. */
const HALF_OPEN_MS = 3000
/** The maximum number of chunks per write: two short ones, one of any length, and the rest. More would test no new decoder state. */
const MAX_CHUNKS = 4

/** Connections from clients to members. They are ordered, but may be fragmented, slow, reset at any byte, silent or half-open. */
export class SimStreams {
  conditions: StreamConditions = { ...CALM_STREAMS }
  readonly scheduler: Scheduler
  readonly random: SeededRandom
  readonly coverage: Coverage
  readonly #listeners = new Map<string, Listener>()
  /** The routes that drop all traffic. A route is a client number and an endpoint, separated by a space. */
  readonly silenced = new Set<string>()
  /** The routes that drop only the member's responses. */
  readonly deafened = new Set<string>()

  constructor(scheduler: Scheduler, random: SeededRandom, coverage: Coverage) {
    this.scheduler = scheduler
    this.random = random
    this.coverage = coverage
  }

  heal(): void {
    this.silenced.clear()
    this.deafened.clear()
    this.conditions = { ...CALM_STREAMS }
  }

  listen(endpoint: string, owner: EventOwner, acceptor: Acceptor): void {
    this.#listeners.set(endpoint, { owner, acceptor, ends: new Set() })
  }

  /** Closes an endpoint whose process has ended. With `silently`, clients notice late, as when a machine dies. */
  close(endpoint: string, owner: EventOwner, silently: boolean): void {
    const listener = this.#listeners.get(endpoint)
    if (listener === undefined || listener.owner !== owner) return
    this.#listeners.delete(endpoint)
    for (const end of listener.ends) end.die(silently ? this.random.next() * HALF_OPEN_MS : 0)
  }

  dialer(client: number, owner: EventOwner): Dialer {
    return { dial: (endpoint, handlers) => this.#dial(client, owner, endpoint, handlers) }
  }

  #dial(client: number, owner: EventOwner, endpoint: string, handlers: ConnectionHandlers): Connection {
    const route = `${client} ${endpoint}`
    const near = new StreamEnd(this, owner, route, handlers, false)
    this.scheduler.activity++
    near.carry(() => {
      const listener = this.#listeners.get(endpoint)
      if (near.closed || this.silenced.has(route)) return
      if (listener === undefined || !listener.owner.alive) {
        near.end('connection refused')
        return
      }
      const far = new StreamEnd(this, listener.owner, route, null, true)
      far.other = near
      near.other = far
      listener.ends.add(far)
      far.onEnd = () => listener.ends.delete(far)
      far.handlers = listener.acceptor(far)
      far.handlers.onOpen()
      this.scheduler.unsettled = true
      near.opened()
    })
    return near
  }
}

class StreamEnd implements Connection {
  readonly #streams: SimStreams
  readonly #owner: EventOwner
  readonly #route: string
  /** Whether this is the member's end. */
  readonly #answers: boolean
  handlers: ConnectionHandlers | null
  other: StreamEnd | null = null
  closed = false
  onEnd: () => void = () => undefined
  bufferedBytes = 0
  #lastArrivalMs = 0
  /** The chunks not yet delivered. This queue keeps them in order, although the events held during a pause are shuffled. */
  readonly #unread: Uint8Array[] = []

  constructor(streams: SimStreams, owner: EventOwner, route: string, handlers: ConnectionHandlers | null, answers: boolean) {
    this.#streams = streams
    this.#owner = owner
    this.#route = route
    this.handlers = handlers
    this.#answers = answers
  }

  /** Schedules `arrive` after the network delay, and after everything that this end has sent before. */
  carry(arrive: () => void): void {
    const { scheduler, random, conditions } = this.#streams
    const tailMs = conditions.tailMs === 0 ? 0 : -Math.log(1 - random.next()) * conditions.tailMs
    this.#lastArrivalMs = Math.max(scheduler.nowMs + conditions.delayMs + tailMs, this.#lastArrivalMs)
    scheduler.at(this.#lastArrivalMs, null, arrive)
  }

  opened(): void {
    if (!this.closed && this.#owner.alive) this.handlers?.onOpen()
  }

  write(bytes: Uint8Array): void {
    if (this.closed || !this.#owner.alive) return
    const { conditions, random, coverage } = this.#streams
    for (let at = 0, chunk = 1; at < bytes.length; chunk++) {
      const rest = bytes.length - at
      const isLast = chunk === MAX_CHUNKS || rest <= conditions.maxPieceBytes
      const length = isLast ? rest : 1 + random.int(chunk === MAX_CHUNKS - 1 ? rest : conditions.maxPieceBytes)
      const piece = bytes.slice(at, at + length)
      at += length
      if (conditions.resetRate > 0 && random.bool(conditions.resetRate)) {
        coverage.hit('client connection reset')
        this.#reset()
        return
      }
      if (conditions.corruptionRate > 0 && random.bool(conditions.corruptionRate)) {
        coverage.hit('client bytes corrupted')
        const where = random.int(piece.length)
        piece[where] = (piece[where] ?? 0) ^ (1 << random.int(8))
      }
      this.bufferedBytes += piece.length
      this.carry(() => this.#arrive(piece))
    }
  }

  #arrive(chunk: Uint8Array): void {
    this.bufferedBytes -= chunk.length
    const { other } = this
    if (other === null || other.closed || this.#streams.silenced.has(this.#route)) return
    if (this.#answers && this.#streams.deafened.has(this.#route)) return
    other.#unread.push(chunk)
    other.#deliver()
  }

  #deliver(): void {
    const owner = this.#owner
    if (!owner.alive) return
    const { scheduler } = this.#streams
    if (owner.paused) {
      scheduler.hold(owner, () => this.#deliver())
      return
    }
    scheduler.unsettled = true
    const chunk = this.#unread.shift()
    if (chunk !== undefined && !this.closed) this.handlers?.onData(chunk)
  }

  /** Resets the connection. The other side may notice much later. */
  #reset(): void {
    const { random } = this.#streams
    this.end('connection reset')
    this.other?.die(random.bool() ? 0 : random.next() * HALF_OPEN_MS)
  }

  /** Breaks the connection. The surviving side notices after `afterMs`. */
  die(afterMs: number): void {
    const { other } = this
    const { scheduler } = this.#streams
    const notice = other === null || other.closed ? this : other
    scheduler.after(afterMs, null, () => notice.end('connection reset by peer'))
    if (notice !== this) this.end('the process ended')
  }

  close(): void {
    if (this.closed) return
    const { other } = this
    this.end('closed by this side')
    if (other !== null) this.carry(() => other.end('closed by the other side'))
  }

  end(reason: string): void {
    if (this.closed) return
    this.closed = true
    this.onEnd()
    const { scheduler } = this.#streams
    // As with a real socket, `onClose` is never called synchronously.
    scheduler.after(0, this.#owner, () => {
      scheduler.unsettled = true
      this.handlers?.onClose(reason)
    })
  }
}
