/**
 * Passes messages to the store in order, with a limited number in flight. `io.emit` has no back-pressure, so a burst waits here, where it
 * delays no other call of the store and uses up no deadline. The store sends the messages in shared log entries.
 *
 * Suppose that 1,000 sockets of the room `lobby` disconnect at once, and each handler tells the room. That one event-loop iteration sends a
 * million frames, and can take seconds. So the 1,000 writes start only after it, when their deadlines can be met.
 */
import { setImmediate } from 'node:timers'
import { AS_MESSAGE, CHANNELS_ROOT } from '@balsa/kv/internal'
import { BalsaError } from '@balsa/raft'
import { Fifo } from '@balsa/util/internal'
import type { AdapterStore } from '../promised-store.js'
import type { AcceptedWork } from './accepted-work.js'
import type { EncodedMessage } from './messages.js'

const MIB = 1024 * 1024
const WINDOW_WRITES = 128
const WINDOW_BYTES = MIB
const MAX_WAITING_BYTES = 256 * MIB
/** What a waiting write counts for besides its JSON. */
const OVERHEAD_BYTES = 1024

export interface SendOptions {
  /** Lets the write overtake a long backlog. This is for responses, whose requester's timeout is running. */
  readonly isUrgent?: boolean
  /** Called when the write is handed to the store. */
  readonly onStart?: () => void
}

interface WaitingWrite extends SendOptions {
  readonly id: number
  readonly bytes: number
  write(): Promise<unknown>
  resolve(): void
  reject(error: unknown): void
}

const hasTimedOut = (error: unknown): boolean => error instanceof BalsaError && ['DEADLINE', 'OUTCOME_UNKNOWN'].includes(error.code)

export class Outbox {
  readonly #store: AdapterStore
  readonly #work: AcceptedWork
  readonly #urgent = new Fifo<WaitingWrite>()
  readonly #ordinary = new Fifo<WaitingWrite>()
  readonly #inFlight = { writes: 0, bytes: 0 }
  #waitingBytes = 0
  #lastId = 0
  #pauses = 0
  #isFillDue = false

  constructor(store: AdapterStore, work: AcceptedWork) {
    this.#store = store
    this.#work = work
  }

  publish({ channel, json }: EncodedMessage, options: SendOptions = {}): Promise<void> {
    // This is `channel.publish`, for a message that is already JSON.
    return this.add(() => this.#store.put(CHANNELS_ROOT + channel, json, AS_MESSAGE), Buffer.byteLength(json), options)
  }

  /** Rejects with the error of the write, or with OVERLOADED if too many are waiting. */
  add(write: () => Promise<unknown>, bytes = 0, options: SendOptions = {}): Promise<void> {
    if (this.#waitingBytes >= MAX_WAITING_BYTES) return Promise.reject(overloaded())
    const line = options.isUrgent === true ? this.#urgent : this.#ordinary
    const written = new Promise<void>((resolve, reject) => line.push({ ...options, id: ++this.#lastId, bytes, write, resolve, reject }))
    this.#waitingBytes += bytes + OVERHEAD_BYTES
    this.#work.add(written)
    this.#fillSoon()
    return written
  }

  /** Starts no write until `condition` has settled. */
  pauseUntil(condition: Promise<unknown>): void {
    const resume = (): void => {
      this.#pauses -= 1
      this.#fillSoon()
    }
    this.#pauses += 1
    condition.then(resume, resume)
  }

  #fillSoon(): void {
    if (this.#isFillDue) return
    this.#isFillDue = true
    setImmediate(() => {
      this.#isFillDue = false
      this.#fillWindow()
    })
  }

  #fillWindow(): void {
    while (this.#pauses === 0 && this.#inFlight.writes < WINDOW_WRITES && this.#inFlight.bytes < WINDOW_BYTES) {
      const next = this.#take(this.#nextLine)
      if (next === undefined) return
      void this.#send(next)
    }
  }

  get #nextLine(): Fifo<WaitingWrite> {
    const [urgent, ordinary] = [this.#urgent.first, this.#ordinary.first]
    if (urgent === undefined) return this.#ordinary
    const hasBacklog = this.#ordinary.length > WINDOW_WRITES || this.#waitingBytes > WINDOW_BYTES
    return ordinary === undefined || urgent.id < ordinary.id || hasBacklog ? this.#urgent : this.#ordinary
  }

  #take(line: Fifo<WaitingWrite>): WaitingWrite | undefined {
    const first = line.shift()
    if (first !== undefined) this.#waitingBytes -= first.bytes + OVERHEAD_BYTES
    return first
  }

  async #send(next: WaitingWrite): Promise<void> {
    const lastWaitingId = this.#lastId
    this.#inFlight.writes += 1
    this.#inFlight.bytes += next.bytes
    next.onStart?.()
    try {
      await next.write()
      next.resolve()
    } catch (error) {
      next.reject(error)
      if (hasTimedOut(error)) this.#dropThrough(lastWaitingId, error)
    }
    this.#inFlight.writes -= 1
    this.#inFlight.bytes -= next.bytes
    if (this.#waitingBytes > 0) this.#fillSoon()
  }

  /** Fails the writes that have waited through another write's whole deadline, so that an outage builds no backlog of stale events. */
  #dropThrough(id: number, cause: unknown): void {
    const error = new BalsaError('DEADLINE', 'the Socket.IO message was not sent, because an earlier one timed out', { cause })
    for (const line of [this.#urgent, this.#ordinary]) while ((line.first?.id ?? Infinity) <= id) this.#take(line)?.reject(error)
  }
}

const overloaded = (): BalsaError =>
  new BalsaError('OVERLOADED', `${MAX_WAITING_BYTES / MIB} MiB of Socket.IO messages are already waiting for the store`, {
    hint: 'Combine events, or emit once to a room instead of to each of its users.',
  })
