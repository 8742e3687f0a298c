/**
 * Runs several updates of a busy key on one read, so that the key changes more than once per round trip.
 *
 * The functions run in order. Each sees what the earlier ones have returned, and its write is sent without waiting for theirs. Every
 * write is a transaction of its own, whose conditions hold only if its keys have the values that its function saw. So no update depends on
 * the outcome of another.
 *
 * Only that transaction confirms a predicted value. If a function fails on such a value, reads its revisions, or does not replace it, the
 * round ends, and the function runs again at the start of the next. So does one that waits for I/O, because what it reads there might lack
 * the earlier writes of the round.
 */
import { BalsaError } from '@balsa/raft'
import type { KeyValue } from '../store-types.js'
import type { ConvenienceEnvironment } from './budget.js'
import { copyEntry, predictedEntry } from './predicted-entry.js'
import { type Changes, type Entries, isEmpty, readKeys, runUpdater, type Seen, withWritten, writeChanges } from './update-attempt.js'
import type { WaitingUpdate } from './waiting-update.js'

/** A transaction's condition repeats each predicted value, so the round ends at a larger one. */
const MAX_PREDICTED_BYTES = 64 * 1024

/** A function that has not returned after this many microtasks counts as waiting for I/O. A JSON view needs about twenty. */
const MAX_MICROTASKS = 50

/** Resolves when every update has settled or waits again. Never rejects. */
export async function runRound(environment: ConvenienceEnvironment, updates: readonly WaitingUpdate[]): Promise<void> {
  const [first] = updates
  if (first !== undefined) await new Round(environment, first).run(updates)
}

class Round {
  readonly #environment: ConvenienceEnvironment
  readonly #first: WaitingUpdate
  /** What the next function sees, by key. */
  readonly #keys = new Map<string, Seen>()
  readonly #writes: Promise<void>[] = []
  /** Whether further functions would run in vain. */
  #isOver = false
  #hasLostKey = false

  constructor(environment: ConvenienceEnvironment, first: WaitingUpdate) {
    this.#environment = environment
    this.#first = first
  }

  async run(updates: readonly WaitingUpdate[]): Promise<void> {
    const { clock } = this.#environment
    const startMs = clock.now()
    this.#first.begunMs = startMs
    await this.#read(updates)
    const readMs = clock.now() - startMs
    for (const waiting of updates) {
      if (this.#isOver) break
      if (waiting.isSettled) continue
      waiting.begunMs ??= clock.now() - readMs
      await this.#turn(waiting)
    }
    await Promise.all(this.#writes)
    // Another process has written the key. An update whose budget ends meanwhile fails by itself.
    if (this.#hasLostKey) await this.#first.update.budget.backOff(this.#writes.length).catch(() => undefined)
  }

  async #read(updates: readonly WaitingUpdate[]): Promise<void> {
    const first = this.#first
    const keys = new Map(updates.flatMap(({ update }) => update.names.map((name, at) => [name, update.keys[at] as Uint8Array] as const)))
    try {
      const entries = await readKeys(this.#environment, [...keys.values()], first.update.budget)
      for (const [at, name] of [...keys.keys()].entries()) this.#keys.set(name, { entry: entries[at] ?? null })
    } catch (error) {
      this.#isOver = true
      if (updates.length === 1) return first.fail(error)
      // The error may concern another update, such as one that lacks a permission.
      first.runsAlone = true
      first.waitAgain()
    }
  }

  async #turn(waiting: WaitingUpdate): Promise<void> {
    const { update } = waiting
    const seen = update.names.map((name) => this.#keys.get(name) as Seen)
    const entries = seen.map((one, at) => entryOf(update.keys[at] as Uint8Array, one))
    const running = runUpdater(update, entries)
    const hasWaited = !(await settlesAtOnce(running))
    // Later functions probably wait too, and would run in vain.
    if (hasWaited) this.#isOver = true
    let changes: Changes
    try {
      // The race ends the wait for a function that outlasts its deadline.
      changes = await Promise.race([running, waiting.result as Promise<never>])
    } catch (error) {
      return seen.some(isPredicted) && !waiting.isSettled ? this.#repeat(waiting) : waiting.fail(error)
    }
    if (waiting.isSettled) return
    const isUnconfirmable = (one: Seen, at: number): boolean =>
      'predicted' in one && (hasWaited || one.wasMisread || changes.values[at] === undefined)
    if (seen.some(isUnconfirmable)) return this.#repeat(waiting)
    if (isEmpty(changes)) return waiting.succeed(entries)
    this.#predict(update.names, changes)
    this.#writes.push(this.#write(waiting, seen, entries, changes))
  }

  #predict(names: readonly string[], { values }: Changes): void {
    for (const [at, name] of names.entries()) {
      const value = values[at]
      if (value === undefined) continue
      if (value !== null && value.length > MAX_PREDICTED_BYTES) this.#isOver = true
      else this.#keys.set(name, { predicted: value === null ? null : new Uint8Array(value), wasMisread: false, confirmed: null })
    }
  }

  async #write(waiting: WaitingUpdate, seen: readonly Seen[], entries: Entries, changes: Changes): Promise<void> {
    waiting.startWrite()
    try {
      const written = await writeChanges(this.#environment, waiting.update, seen, changes)
      if (written !== null) return waiting.succeed(withWritten(entries, written))
      this.#hasLostKey ||= waiting === this.#first
      this.#repeat(waiting)
    } catch (error) {
      this.#isOver = true
      // A refusal may be due to the prediction, for example if its conditions make the transaction too large.
      if (seen.some(isPredicted) && error instanceof BalsaError && error.family === 'refused') this.#repeat(waiting)
      else waiting.fail(error)
    }
  }

  #repeat(waiting: WaitingUpdate): void {
    this.#isOver = true
    waiting.waitAgain()
  }
}

const isPredicted = (seen: Seen): boolean => 'predicted' in seen

async function settlesAtOnce(work: Promise<unknown>): Promise<boolean> {
  const state = { isSettled: false }
  const settled = (): void => void (state.isSettled = true)
  work.then(settled, settled)
  for (let left = MAX_MICROTASKS; left > 0 && !state.isSettled; left--) await Promise.resolve()
  return state.isSettled
}

/** Copies the bytes, because a function may change those of its entries. */
function entryOf(key: Uint8Array, seen: Seen): KeyValue | null {
  if ('predicted' in seen) return seen.predicted && predictedEntry(new Uint8Array(key), new Uint8Array(seen.predicted), seen)
  return seen.entry && copyEntry(seen.entry, new Uint8Array(key), new Uint8Array(seen.entry.value))
}
