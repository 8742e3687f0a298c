/** The program that runs once for each tenant. A buyer holds a seat, and the hold lapses unless it is bought in time. */
import { randomUUID } from 'node:crypto'
import { timers } from 'balsa'

const HOLD_MS = Number(process.env['HOLD_MS'] ?? 600_000)

interface Hold {
  readonly show: string
  readonly seat: number
  readonly user: string
  status: 'held' | 'sold' | 'lapsed'
}

export interface State {
  /** The free seats of each show. */
  readonly free: Map<string, number[]>
  readonly holds: Map<string, Hold>
}

/** An error's primitive properties reach the caller on any host, but its class does not. */
const refusal = (status: number, message: string): Error => Object.assign(new Error(message), { status })

function found<Value>(map: ReadonlyMap<string, Value>, key: string): Value {
  const value = map.get(key)
  if (value === undefined) throw refusal(404, `${key} does not exist`)
  return value
}

function addShow(state: State, show: string, seats: number): void {
  if (!Number.isInteger(seats) || seats < 1 || seats > 10_000) throw refusal(400, 'a show has 1 to 10,000 seats')
  if (state.free.has(show)) throw refusal(409, `${show} exists`)
  const numbers = Array.from({ length: seats }, (_, at) => seats - at)
  state.free.set(show, numbers)
}

function hold(state: State, show: string, user: string): { id: string; seat: number; until: Date } {
  const seat = found(state.free, show).pop()
  if (seat === undefined) throw refusal(409, `${show} is sold out`)
  const id = randomUUID()
  const until = new Date(timers.now() + HOLD_MS)
  state.holds.set(id, { show, seat, user, status: 'held' })
  timers.set(id, until, lapse, id)
  return { id, seat, until }
}

function buy(state: State, id: string): Hold {
  const held = found(state.holds, id)
  if (held.status !== 'held') throw refusal(409, `the hold is ${held.status}`)
  held.status = 'sold'
  timers.cancel(id)
  return held
}

function lapse(state: State, id: string): void {
  const held = found(state.holds, id)
  held.status = 'lapsed'
  found(state.free, held.show).push(held.seat)
}

const initial: State = { free: new Map(), holds: new Map() }

export const program = {
  initial,
  commands: { addShow, hold, buy, lapse },
  queries: {
    free: (state: State, show: string): number[] => found(state.free, show),
    holds: (state: State): Record<string, Hold> => Object.fromEntries(state.holds),
  },
}
