/**
 * Keeps one process from starving another on a key that both update.
 *
 * Ann's process is 1 ms from the cluster and Bob's 40 ms. Both update `stock`, and Ann always writes between Bob's read and his write. So
 * after a loss, Bob's next write asks to *reserve* `stock` (model/reservation.ts). That write loses too, and every member that applies it
 * records the reservation. Ann's member now holds the read with which her next update begins. Bob reads again, and his write wins. That
 * ends the reservation, and Ann's read returns his value. Had Bob died instead, she would have waited until his time was up.
 *
 * Bob may also be unable to win, because plain writes ignore his reservation. If he reserved again at once, Ann would wait nearly all the
 * time. So when a reservation runs out, its keys *rest*: they take no new one, from any session, for as long as it held them.
 *
 * Reservations are advice: only a write's condition decides its result. They are no part of the replicated state, so no result, state hash
 * or snapshot depends on them, and a member that loses them costs Bob one more attempt. They last in cluster time, so a new leader knows
 * the current ones, and a member that replays its log does not revive old ones.
 */
import type { Clock } from '@balsa/raft'
import { type ByteString, keyToString } from '../backend/byte-string.js'
import type { Command } from '../model/command.js'
import type { KvQuery } from '../model/kv-queries.js'
import { MAX_RESERVATION_MS, reservationOf } from '../model/reservation.js'
import type { CommandResult } from '../model/result.js'
import type { Txn } from '../model/txn.js'

/** The key of a state machine's reservations. It is a symbol so that it stays out of the public API. */
export const RESERVATIONS: unique symbol = Symbol('reservations')

/** A full table takes no reservation. The update then retries without one. */
export const MAX_RESERVATIONS = 256
export const MAX_RESERVED_BYTES: number = 1024 * 1024
/** Roughly the heap that a key takes besides its bytes. */
const KEY_OVERHEAD_BYTES = 64

interface Reservation {
  readonly session: number
  readonly keys: readonly ByteString[]
  readonly bytes: number
  /** In cluster time, like `restUntilMs`. */
  readonly untilMs: number
  /** Unless its holder wins, it stays in the table until then. */
  readonly restUntilMs: number
  /** Set by cluster time or by the timer of a waiting read, whichever comes first. */
  hasRunOut: boolean
  /** Exists once a read waits. */
  waiting: { readonly ended: Promise<void>; release(): void } | null
}

export interface ReservationPorts {
  readonly clock: Clock
  readonly clusterTimeMs: () => number
  /** Whether the command's user may write the key. One who may only read it must not delay its writers. */
  readonly mayWrite: (user: Command['user'], key: Uint8Array) => boolean
}

export class Reservations {
  readonly #ports: ReservationPorts
  /** Oldest first. With one order for all keys, two holders never wait for each other. */
  readonly #table = new Set<Reservation>()
  #bytes = 0

  constructor(ports: ReservationPorts) {
    this.#ports = ports
  }

  get size(): number {
    return this.#table.size
  }

  /** Takes a write that has run at cluster time `timeMs`. */
  executed(command: Command, result: CommandResult, timeMs: number): void {
    if (command.type !== 'txn' || command.stamp === null || result.type !== 'txn') return
    const { session } = command.stamp
    if (result.succeeded) this.#won(session, command.txn)
    else this.#lost(session, command.txn, command.user, timeMs)
  }

  #lost(session: number, txn: Txn, user: Command['user'], timeMs: number): void {
    const request = reservationOf(txn)
    if (request === null) return
    const keys = request.keys.filter((key) => this.#ports.mayWrite(user, key)).map((key) => keyToString(key))
    const queue = this.#on(keys, timeMs)
    // A holder that loses again, say to a plain write, keeps its position and gets no more time.
    if (keys.length === 0 || queue.some((reservation) => reservation.session === session || reservation.hasRunOut)) return
    const startMs = Math.max(timeMs, ...queue.map(({ untilMs }) => untilMs))
    const untilMs = Math.min(startMs + request.durationMs, timeMs + MAX_RESERVATION_MS)
    this.#add({ session, keys, untilMs, restUntilMs: untilMs + (untilMs - startMs) })
  }

  /** Whether a round of this session that begins with `query` must yield to another session. */
  blocks(query: KvQuery, session: number): boolean {
    return this.#ahead(query, session).length > 0
  }

  /** Resolves when the reservations that block the round now have ended. Later ones do not prolong the wait. */
  async whenFree(query: KvQuery, session: number): Promise<void> {
    await Promise.all(this.#ahead(query, session).map((reservation) => this.#whenEnded(reservation)))
  }

  clear(): void {
    for (const reservation of this.#table) this.#end(reservation)
  }

  /** Any win on a reserved key ends the reservation, because the update that asked for it may have ended without a write. */
  #won(session: number, { compares }: Txn): void {
    if (this.#table.size === 0) return
    const own = [...this.#table].filter((reservation) => reservation.session === session)
    if (own.length === 0) return
    const compared = new Set(compares.map(({ key }) => keyToString(key)))
    for (const reservation of own) if (reservation.keys.some((key) => compared.has(key))) this.#end(reservation)
  }

  #ahead(query: KvQuery, session: number): Reservation[] {
    if (this.#table.size === 0) return []
    const queue = this.#on(keysOf(query), this.#ports.clusterTimeMs()).filter(({ hasRunOut }) => !hasRunOut)
    const position = queue.findIndex((reservation) => reservation.session === session)
    return position < 0 ? queue : queue.slice(0, position)
  }

  /** Returns the reservations of any of these keys, oldest first. Also brings the whole table up to `nowMs`. */
  #on(keys: readonly ByteString[], nowMs: number): Reservation[] {
    for (const reservation of this.#table) {
      if (reservation.restUntilMs <= nowMs) this.#end(reservation)
      else if (reservation.untilMs <= nowMs) runOut(reservation)
    }
    const wanted = new Set(keys)
    return [...this.#table].filter((reservation) => reservation.keys.some((key) => wanted.has(key)))
  }

  #add(granted: Pick<Reservation, 'session' | 'keys' | 'untilMs' | 'restUntilMs'>): void {
    const bytes = granted.keys.reduce((sum, key) => sum + key.length + KEY_OVERHEAD_BYTES, 0)
    if (this.#table.size >= MAX_RESERVATIONS || this.#bytes + bytes > MAX_RESERVED_BYTES) return
    this.#bytes += bytes
    this.#table.add({ ...granted, bytes, hasRunOut: false, waiting: null })
  }

  #end(reservation: Reservation): void {
    if (!this.#table.delete(reservation)) return
    this.#bytes -= reservation.bytes
    reservation.waiting?.release()
  }

  #whenEnded(reservation: Reservation): Promise<void> {
    if (reservation.waiting !== null) return reservation.waiting.ended
    const { clock, clusterTimeMs } = this.#ports
    const timer = clock.setTimer(Math.min(reservation.untilMs - clusterTimeMs(), MAX_RESERVATION_MS), () => runOut(reservation))
    let resolve = (): void => undefined
    const ended = new Promise<void>((given) => (resolve = given))
    const release = (): void => {
      timer.cancel()
      resolve()
    }
    reservation.waiting = { ended, release }
    return ended
  }
}

function runOut(reservation: Reservation): void {
  reservation.hasRunOut = true
  reservation.waiting?.release()
}

/** A round reads one key with a get, and several with a transaction. */
function keysOf(query: KvQuery): ByteString[] {
  if (query.type === 'get') return [keyToString(query.key)]
  if (query.type !== 'txn') return []
  return query.txn.success.flatMap((operation) => (operation.type === 'range' ? [keyToString(operation.request.key)] : []))
}
