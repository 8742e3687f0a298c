import { describe, expect, it } from 'vitest'
import { NodeClock } from './node-clock.js'
import { NodeRandom } from './node-random.js'

describe('NodeClock', () => {
  it('is monotonic, and runs timers and deferred work after promises', async () => {
    const clock = new NodeClock()
    const before = clock.now()
    const order: string[] = []
    await new Promise<void>((resolve) => {
      clock.setTimer(1, () => {
        order.push('timer')
        resolve()
      })
      clock.defer(() => order.push('deferred'))
      Promise.resolve().then(() => order.push('promise'), resolve)
    })
    expect(order).toContain('timer')
    expect(order.indexOf('promise')).toBe(0)
    expect(clock.now()).toBeGreaterThanOrEqual(before)
  })

  it("does not call a cancelled timer, and accepts delays beyond setTimeout's limit", async () => {
    const clock = new NodeClock()
    const called: string[] = []
    clock.setTimer(0, () => called.push('cancelled')).cancel()
    const long = clock.setTimer(Number.MAX_SAFE_INTEGER, () => called.push('long'))
    await new Promise<void>((resolve) => clock.setTimer(5, resolve))
    long.cancel()
    expect(called).toEqual([])
  })

  it('lets a Proxy bind its hidden methods', () => {
    const clock = new Proxy(new NodeClock(), { get: (target, name) => Reflect.get(target, name).bind(target) })
    expect(Object.getOwnPropertySymbols(clock).map((name) => typeof Reflect.get(clock, name))).toEqual(['function', 'function'])
  })

  it('keeps the event loop from sleeping during stayAwake', async () => {
    const clock = new NodeClock()
    const sleptDuring = async (pause: () => Promise<void>): Promise<number> => {
      const before = performance.eventLoopUtilization()
      await pause()
      return performance.eventLoopUtilization(before).idle
    }
    const pause = (): Promise<void> => new Promise((resolve) => void clock.setTimer(20, resolve))
    // A thread that gets no CPU time for a whole pause finds the timer due, and does not sleep either.
    const untilItSleeps = () => expect.poll(() => sleptDuring(pause), { timeout: 30_000 }).toBeGreaterThan(0)
    await untilItSleeps()
    clock.stayAwake(60_000)
    await new Promise(setImmediate)
    expect(await sleptDuring(pause)).toBe(0)
    clock.stayAwake(0)
    await new Promise(setImmediate)
    await untilItSleeps()
  })
})

describe('NodeRandom', () => {
  it('returns distinct numbers in [0, 1)', () => {
    const random = new NodeRandom()
    const numbers = Array.from({ length: 5000 }, () => random.next())
    expect(numbers.every((number) => number >= 0 && number < 1)).toBe(true)
    expect(new Set(numbers).size).toBeGreaterThan(4900)
    expect(Math.abs(numbers.reduce((sum, number) => sum + number) / numbers.length - 0.5)).toBeLessThan(0.1)
  })
})
