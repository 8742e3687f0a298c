/** Makes calls from a number of callers, or at a rate, and times each. */
import { setTimeout as sleep } from 'node:timers/promises'

/** Each caller waits for its response; a rate starts calls at random times, whatever is still pending. */
export type Pace = { callers: number } | { perSecond: number }

/** How long the last calls may take. */
const RESPONSE_MS = 60_000

/** Starts calls for `seconds`, or until it has made `count`. Returns the calls' durations in ms, sorted, and the calls a second. */
export async function offer(call: () => Promise<unknown>, pace: Pace, seconds: number, count = Number.POSITIVE_INFINITY) {
  const durations: number[] = []
  const startMs = performance.now()
  const endMs = startMs + 1000 * seconds
  let started = 0
  async function timed() {
    const sentMs = performance.now()
    started++
    await call()
    durations.push(performance.now() - sentMs)
  }
  async function caller() {
    while (performance.now() < endMs && started < count) await timed()
  }
  async function arrivals(perSecond: number) {
    const calls = []
    for (let dueMs = startMs; dueMs < endMs && started < count; dueMs -= (1000 * Math.log(1 - Math.random())) / perSecond) {
      if (dueMs > performance.now() + 0.5) await sleep(dueMs - performance.now())
      const pending = timed()
      // A failure is reported when all calls have started.
      pending.catch(() => undefined)
      calls.push(pending)
    }
    await Promise.all(calls)
  }
  const finished = 'callers' in pace ? Promise.all(Array.from({ length: pace.callers }, caller)) : arrivals(pace.perSecond)
  const late = sleep(1000 * seconds + RESPONSE_MS, 'late', { ref: false })
  if ((await Promise.race([finished, late])) === 'late') throw new Error(`a call got no response within ${RESPONSE_MS} ms`)
  return { durations: durations.sort((a, b) => a - b), rate: (1000 * durations.length) / (performance.now() - startMs) }
}
