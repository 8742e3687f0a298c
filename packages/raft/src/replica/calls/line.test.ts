import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { ManualClock } from '../../testing/memory/manual-clock.js'
import { Line } from './line.js'
import { HeldCall } from './pending-call.js'

function setup() {
  const clock = new ManualClock()
  const line = new Line<HeldCall>(clock)
  const outcomes: string[] = []
  const add = (deadlineMs: number, signal?: AbortSignal): void => {
    const at = outcomes.push('waiting') - 1
    const begin = (): void => void (outcomes[at] = 'begun')
    const call: HeldCall = new HeldCall(clock, { deadlineMs, signal }, begin, ({ code }) => (line.remove(call), (outcomes[at] = code)))
    line.add(call, null)
  }
  /** Gives the next call a turn of `ms`. */
  const serve = (ms: number): void => {
    const begunMs = clock.now()
    line.take()?.key.begin()
    clock.advance(ms)
    line.turnEnded({ begunMs, deadlineMs: 1000 }, true)
  }
  return { clock, line, outcomes, add, serve }
}

it('begins, times out and aborts the same calls as an array does', async () => {
  const steps = fc.array(fc.tuple(fc.constantFrom('add', 'add', 'take', 'abort', 'wait'), fc.integer({ min: 1, max: 20 })), {
    size: 'medium',
  })
  await fc.assert(
    fc.property(steps, (script) => {
      const { clock, line, outcomes, add } = setup()
      const model: { outcome: string; untilMs: number; controller: AbortController }[] = []
      const waiting = () => model.filter(({ outcome }) => outcome === 'waiting')
      for (const [step, number] of script) {
        if (step === 'add') {
          model.push({ outcome: 'waiting', untilMs: clock.now() + 3 * number, controller: new AbortController() })
          add(3 * number, model.at(-1)?.controller.signal)
        } else if (step === 'take') {
          line.take()?.key.begin()
          for (const first of waiting().slice(0, 1)) first.outcome = 'begun'
        } else if (step === 'abort') model.at(-number)?.controller.abort()
        else clock.advance(number)
        for (const call of waiting()) if (call.controller.signal.aborted) call.outcome = 'ABORTED'
        for (const call of waiting()) if (call.untilMs <= clock.now()) call.outcome = 'DEADLINE'
        expect([outcomes, line.size]).toEqual([model.map(({ outcome }) => outcome), waiting().length])
      }
    }),
  )
})

it('refuses no call of a burst that fits into its deadline, however long single turns take', async () => {
  await fc.assert(
    fc.property(fc.array(fc.constantFrom<number>(1, 1, 50, 3000), { size: 'medium' }), (turnsMs) => {
      const { outcomes, add, serve } = setup()
      for (const _ of turnsMs) add(turnsMs.reduce((sum, ms) => sum + ms))
      for (const ms of turnsMs) serve(ms)
      expect(outcomes).toEqual(turnsMs.map(() => 'begun'))
    }),
  )
})

it.each([
  [2, ['begun', 'waiting', 'waiting']],
  [3, ['DEADLINE', 'begun', 'waiting']],
])('after %i slow turns, a call without time for one and the calls behind it are %j', (turns, expected) => {
  const { line, outcomes, add, serve } = setup()
  for (let turn = 0; turn < turns; turn++) add(1000)
  for (const leftMs of [50, 200, 200]) add(100 * turns + leftMs)
  for (let turn = 0; turn < turns; turn++) serve(100)
  line.take()?.key.begin()
  expect(outcomes.slice(turns)).toEqual(expected)
})
