import * as fc from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import { DeferredWork, defer } from './deferred-work.js'

/** A fake event loop whose time advances only while a task runs. */
class Loop {
  nowMs = 0
  turns = 0
  readonly work = new DeferredWork(
    () => this.nowMs,
    (callback) => this.#immediates.push(callback),
  )
  /** Each task that ran, with its iteration number. */
  readonly ran: [string, number][] = []
  #immediates: (() => void)[] = []

  push(name: string, ms: number, then: () => void = () => undefined): void {
    this.work.push(() => {
      this.ran.push([name, this.turns])
      this.nowMs += ms
      then()
    })
  }

  get isIdle(): boolean {
    return this.#immediates.length === 0
  }

  turn(): void {
    this.turns += 1
    const now = this.#immediates
    this.#immediates = []
    try {
      for (let callback = now.shift(); callback !== undefined; callback = now.shift()) callback()
    } finally {
      // As in Node.js, the callbacks left after an error run first in the next iteration.
      this.#immediates.unshift(...now)
    }
  }

  run(): void {
    while (!this.isIdle) this.turn()
  }
}

describe('deferred work', () => {
  it('runs tasks in order, in the next event-loop iteration', () => {
    const loop = new Loop()
    loop.push('a', 1)
    loop.push('b', 1, () => loop.push('c', 1))
    expect(loop.ran).toEqual([])
    loop.run()
    expect(loop.ran).toEqual([
      ['a', 1],
      ['b', 1],
      ['c', 2],
    ])
  })

  it('postpones tasks that exceed the time budget to the next iteration, ahead of newer tasks', () => {
    const loop = new Loop()
    loop.push('a', 1.5, () => loop.push('d', 1))
    loop.push('b', 1.5)
    loop.push('c', 1.5)
    loop.run()
    expect(loop.ran).toEqual([
      ['a', 1],
      ['b', 1],
      ['c', 2],
      ['d', 2],
    ])
  })

  it('runs one task per iteration even if each exceeds the budget', () => {
    const loop = new Loop()
    for (const name of ['a', 'b', 'c']) loop.push(name, 100)
    loop.run()
    expect(loop.ran.map(([, turn]) => turn)).toEqual([1, 2, 3])
  })

  it('continues after a task throws', () => {
    const loop = new Loop()
    loop.work.push(() => {
      throw new Error('broken')
    })
    loop.push('b', 1)
    expect(() => loop.turn()).toThrow('broken')
    loop.push('c', 1)
    loop.run()
    expect(loop.ran.map(([name]) => name)).toEqual(['b', 'c'])
  })

  it('runs every task in order, and starts none after the budget is used up', async () => {
    const task = fc.record({ ms: fc.integer({ min: 0, max: 9 }), children: fc.array(fc.integer({ min: 0, max: 9 }), { maxLength: 3 }) })
    await fc.assert(
      fc.property(fc.array(task, { maxLength: 40 }), (tasks) => {
        const loop = new Loop()
        const pushed: string[] = []
        const began = new Map<number, number>()
        const push = (ms: number, children: readonly number[]): void => {
          const name = String(pushed.length)
          pushed.push(name)
          loop.push(name, ms, () => {
            const beganMs = began.get(loop.turns) ?? loop.nowMs - ms
            began.set(loop.turns, beganMs)
            expect(loop.nowMs - ms === beganMs || loop.nowMs - ms - beganMs < 2).toBe(true)
            for (const child of children) push(child, [])
          })
        }
        for (const { ms, children } of tasks) push(ms, children)
        loop.run()
        expect(loop.ran.map(([name]) => name)).toEqual(pushed)
      }),
    )
  })
})

it("is not affected by fake timers in a user's tests", async () => {
  const ran: string[] = []
  vi.useFakeTimers()
  defer(() => ran.push('under them'))
  vi.useRealTimers()
  defer(() => ran.push('after them'))
  await vi.waitFor(() => expect(ran).toEqual(['under them', 'after them']))
})
