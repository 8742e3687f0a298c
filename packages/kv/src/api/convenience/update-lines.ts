/**
 * The updates that wait for busy keys. Without lines, n concurrent updates of one key take about n * n / 2 attempts.
 *
 * An update joins the lines of all its keys at once, so that two updates cannot wait for each other. When it is first in all of them, it
 * starts a round (update-round.ts), and takes along the updates behind it in one of these lines.
 */
import { type Clock, invariant } from '@balsa/raft'
import { cannotFinish, Pace, type WaitingLine, WriteWindow } from '@balsa/raft/internal'
import { DEFAULT_TXN_OPERATIONS } from '../../model/limits.js'
import { CallMap } from '../calls/call-map.js'
import type { ConvenienceEnvironment } from './budget.js'
import type { Entries, Update } from './update-attempt.js'
import { runRound } from './update-round.js'
import { WaitingUpdate } from './waiting-update.js'

/** A round has at most this many updates and, unless its first update has more, this many keys. One request can read them. */
const ROUND_SIZE = DEFAULT_TXN_OPERATIONS

interface Line {
  readonly updates: CallMap<WaitingUpdate, null>
  readonly pace: Pace
  /** Limits the updates of a round, so that their writes do not outlast their deadlines. */
  readonly window: WriteWindow
  /** `window.responses` when the line's last round began. */
  responsesBefore: number
}

export class UpdateLines {
  readonly #environment: ConvenienceEnvironment
  readonly #clock: Clock
  readonly #lines = new Map<string, Line>()
  /** The keys whose lines have changed since they were last advanced. */
  readonly #changed = new Set<string>()
  #lastId = 0

  constructor(environment: ConvenienceEnvironment) {
    this.#environment = environment
    this.#clock = environment.clock
  }

  /** Whether updates wait for any of these keys. */
  isBusy(names: readonly string[]): boolean {
    return names.some((name) => this.#lines.has(name))
  }

  /** Runs the update after those that wait for its keys, and repeats it after conflicts. */
  run(update: Update): Promise<Entries> {
    const waiting: WaitingUpdate = new WaitingUpdate(++this.#lastId, update, (isServed) => this.#leave(waiting, isServed))
    for (const name of update.names) {
      if (!this.#lines.has(name)) this.#lines.set(name, emptyLine(this.#clock))
      this.#line(name).updates.add(waiting, null)
    }
    this.#advanceSoon(update.names)
    return waiting.result
  }

  #leave(waiting: WaitingUpdate, isServed: boolean): void {
    const { names } = waiting.update
    const lines = names.map((name) => this.#line(name))
    for (const { updates } of lines) updates.remove(waiting)
    this.#advanceSoon(names)
    const { begunMs, deadlineMs } = waiting
    if (begunMs === null) return
    for (const { updates, pace, window, responsesBefore } of lines) {
      const turn = { begunMs, deadlineMs, responsesBefore }
      window.ended(turn, isServed)
      for (const late of pace.turnEnded(turn, isServed, waitingIn(updates))) late.fail(cannotFinish(late))
    }
  }

  /** Defers the next rounds, so that callers who make their next update at once are part of them. */
  #advanceSoon(names: readonly string[]): void {
    if (this.#changed.size === 0) this.#clock.defer(() => this.#advance())
    for (const name of names) this.#changed.add(name)
  }

  #advance(): void {
    const names = [...this.#changed]
    this.#changed.clear()
    for (const name of names) {
      const first = this.#lines.get(name)?.updates.first?.key
      if (first === undefined) this.#lines.delete(name)
      else if (!first.isInRound && first.update.names.every((each) => this.#line(each).updates.first?.key === first)) this.#start(first)
    }
  }

  #start(first: WaitingUpdate): void {
    const lines = first.update.names.map((name) => this.#line(name))
    const longest = lines.reduce((a, b) => (b.updates.size > a.updates.size ? b : a))
    longest.responsesBefore = longest.window.responses
    // A server that reorders the writes of a round would fail most of their conditions.
    const round = first.runsAlone || !this.#environment.commands.keepsOrder ? [first] : this.#roundOf(first, longest)
    for (const waiting of round) waiting.isInRound = true
    void runRound(this.#environment, round).then(() => {
      for (const waiting of round) {
        waiting.isInRound = false
        if (!waiting.isSettled) this.#advanceSoon(waiting.update.names)
      }
    })
  }

  /** Returns `first` and the updates behind it in a line, up to one that also waits for an update outside the round. */
  #roundOf(first: WaitingUpdate, { updates, window }: Line): WaitingUpdate[] {
    const round: WaitingUpdate[] = []
    const lastOfKey = new Map<string, WaitingUpdate>()
    const nextOfKey = (name: string): WaitingUpdate | undefined => {
      const [line, last] = [this.#line(name).updates, lastOfKey.get(name)]
      return (last === undefined ? line.first : line.after(last))?.key
    }
    for (let next: WaitingUpdate | undefined = first; next !== undefined && round.length < window.size; next = updates.after(next)?.key) {
      const { names } = next.update
      const keys = lastOfKey.size + names.filter((name) => !lastOfKey.has(name)).length
      if (next !== first && (next.isInRound || keys > ROUND_SIZE || names.some((name) => nextOfKey(name) !== next))) break
      round.push(next)
      for (const name of names) lastOfKey.set(name, next)
    }
    return round
  }

  #line(name: string): Line {
    const line = this.#lines.get(name)
    invariant(line !== undefined, 'a line lasts until it has been seen empty')
    return line
  }
}

const emptyLine = (clock: Clock): Line => ({
  updates: new CallMap(),
  pace: new Pace(clock),
  window: new WriteWindow(clock, ROUND_SIZE),
  responsesBefore: 0,
})

/** The updates of a line whose turn has not begun. */
const waitingIn = (updates: Line['updates']): WaitingLine<WaitingUpdate> => ({
  get first() {
    let next = updates.first
    while (next !== null && !next.key.isWaiting) next = updates.after(next.key)
    return next
  },
  keys: () => updates.keys().filter(({ isWaiting }) => isWaiting),
})
