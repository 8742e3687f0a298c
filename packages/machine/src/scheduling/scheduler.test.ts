import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import { Scheduler } from './scheduler.js'

function hostClock() {
  const clock = {
    nowMs: 0,
    now: (): number => clock.nowMs,
    defer: (callback: () => void) => void setImmediate(callback),
    afterMicrotasks: (callback: () => void) => process.nextTick(callback),
  }
  return clock
}
const iteration = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

it('Scheduler.of returns one shared scheduler per clock', () => {
  const clock = new ManualClock()
  expect(Scheduler.of(clock)).toBe(Scheduler.of(clock))
  expect(Scheduler.of(clock)).not.toBe(Scheduler.of(new ManualClock()))
})

it('grants one slice per iteration and alternates between classes of work', async () => {
  const scheduler = Scheduler.of(hostClock())
  const granted: string[] = []
  const requests = ['machine', 'machine', 'machine', 'output', 'input', 'output'] as const
  for (const [at, kind] of requests.entries()) void scheduler.next(kind).then(() => granted.push(`${kind} ${at}`))
  for (const expected of ['machine 0', 'output 3', 'input 4', 'machine 1', 'output 5', 'machine 2']) {
    await iteration()
    expect(granted.splice(0)).toEqual([expected])
  }
})

it('isOverBudget turns true after 20 ms in an event-loop iteration, and resets in the next one', async () => {
  const clock = hostClock()
  const scheduler = Scheduler.of(clock)
  const after = (ms: number): boolean => ((clock.nowMs += ms), scheduler.isOverBudget)
  expect([after(500), after(20), after(1), after(0)]).toEqual([false, false, true, true])
  await iteration()
  expect(after(1000)).toBe(false)
})

it('starts queued requests in order, within the budget, and lets no new request overtake them', async () => {
  const clock = hostClock()
  const scheduler = Scheduler.of(clock)
  const started: number[] = []
  const costly = async (): Promise<void> => {
    for (let step = 0; step < 8; step++, clock.nowMs++) await Promise.resolve()
  }
  for (let at = 0; at < 7; at++) scheduler.enqueue(() => void (started.push(at), costly()))
  for (const expected of [
    [[0, 1, 2], true],
    [[3, 4, 5], true],
    [[6], false],
  ]) {
    await iteration()
    expect([started.splice(0), scheduler.isOverBudget]).toEqual(expected)
  }
})
