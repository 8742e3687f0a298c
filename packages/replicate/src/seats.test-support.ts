/** A program for the tests of timers, request ids and queries: seats that are held for a time. */
import { timers } from './timers/timers.js'

export interface Seats {
  holders: Map<string, string>
  /** Each seat whose hold has lapsed, with the time that its command saw. */
  lapsed: [seat: string, atMs: number][]
  isBroken: boolean
}

export const HOLD_MS = 60_000

function lapse(state: Seats, seat: string): void {
  if (state.isBroken && seat === 'broken') throw new Error('the seat is broken')
  state.holders.delete(seat)
  state.lapsed.push([seat, timers.now()])
}

const commands = {
  lapse,
  hold(state: Seats, seat: string, user: string, forMs: number = HOLD_MS): number {
    timers.set(seat, timers.now() + forMs, lapse, seat)
    if ((state.holders.get(seat) ?? user) !== user) throw Object.assign(new RangeError(`${seat} is taken`), { code: 'TAKEN' })
    state.holders.set(seat, user)
    return timers.now() + forMs
  },
  buy: (_: Seats, seat: string): void => timers.cancel(seat),
  setBroken: (state: Seats, isBroken: boolean): void => void (state.isBroken = isBroken),
}

const queries = {
  held: (state: Seats): string[] => [...state.holders.keys()],
  lapsed: (state: Seats): Seats['lapsed'] => state.lapsed,
  holder(state: Seats, seat: string): string {
    const holder = state.holders.get(seat)
    if (holder === undefined) throw Object.assign(new RangeError(`${seat} is free`), { code: 'FREE' })
    return holder
  },
}

const initial: Seats = { holders: new Map(), lapsed: [], isBroken: false }

export const seats = { initial, commands, queries }
