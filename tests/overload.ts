/** Offers calls at a fixed rate in virtual time. Unit tests import this file as `overload`. */
import type { BalsaError } from '@balsa/raft'

export interface VirtualTime {
  now(): number
  advanceAsync(ms: number): Promise<void>
}

/** What became of the calls that ended after the warm-up. */
export interface Outcomes {
  readonly successesPerSecond: number
  readonly unknown: number
  /** How long each refused call took. */
  readonly refusedAfterMs: readonly number[]
}

export interface Load {
  readonly call: (number: number) => Promise<unknown>
  readonly warmUpMs: number
  readonly measureMs: number
}

const STEP_MS = 5

/** Returns the successes per second of `callers` loops, each of which makes a call when its last has ended. */
export async function capacityOf(time: VirtualTime, callers: number, { call, warmUpMs, measureMs }: Load): Promise<number> {
  const fromMs = time.now() + warmUpMs
  const untilMs = fromMs + measureMs
  let [made, successes, running] = [0, 0, callers]
  const loop = async (): Promise<void> => {
    while (time.now() < untilMs) {
      await call(-++made)
      if (time.now() > fromMs && time.now() <= untilMs) successes += 1
    }
  }
  const loops = Promise.all(Array.from({ length: callers }, () => loop().finally(() => running--)))
  loops.catch(() => undefined)
  const isRunning = (): boolean => running > 0
  while (isRunning()) await time.advanceAsync(STEP_MS)
  await loops
  return (1000 * successes) / measureMs
}

/** Makes `perSecond` calls a second, whatever becomes of them. */
export async function offer(time: VirtualTime, perSecond: number, { call, warmUpMs, measureMs }: Load): Promise<Outcomes> {
  const startMs = time.now()
  const isMeasured = (): boolean => time.now() > startMs + warmUpMs && time.now() <= startMs + warmUpMs + measureMs
  const refusedAfterMs: number[] = []
  let [made, successes, unknown] = [0, 0, 0]
  while (time.now() < startMs + warmUpMs + measureMs) {
    const madeMs = time.now()
    while (made < ((madeMs - startMs) * perSecond) / 1000) {
      call(made++).then(
        () => isMeasured() && successes++,
        ({ family }: BalsaError) => isMeasured() && (family === 'refused' ? refusedAfterMs.push(time.now() - madeMs) : unknown++),
      )
    }
    await time.advanceAsync(STEP_MS)
  }
  return { successesPerSecond: (1000 * successes) / measureMs, unknown, refusedAfterMs }
}
