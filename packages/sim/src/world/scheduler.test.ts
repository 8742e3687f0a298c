import { SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { cancel, type EventOwner, type ScheduledEvent, Scheduler } from './scheduler.js'

const SEEDS = Array.from({ length: 50 }, (_, at) => at + 1)

describe('Scheduler', () => {
  it.each(SEEDS)('runs events by time, then in scheduling order, including those scheduled by other events; seed %i', (seed) => {
    const random = new SeededRandom(seed)
    const scheduler = new Scheduler()
    const asked: { readonly timeMs: number; readonly number: number }[] = []
    const ran: number[] = []
    const cancelled = new Set<number>()
    const events: ScheduledEvent[] = []
    const ask = (): void => {
      const number = asked.length
      const timeMs = scheduler.nowMs + random.int(5)
      asked.push({ timeMs, number })
      events.push(
        scheduler.at(timeMs, null, () => {
          expect(scheduler.nowMs).toBe(timeMs)
          ran.push(number)
          for (let more = random.int(4); more > 0 && asked.length < 500; more--) ask()
          const victim = random.int(events.length)
          const event = events[victim]
          if (event === undefined || ran.includes(victim) || !random.bool(0.2)) return
          cancelled.add(victim)
          cancel(event)
        }),
      )
    }
    for (let at = 0; at < 100; at++) ask()
    while (scheduler.step(Infinity)) continue
    const expected = asked.filter(({ number }) => !cancelled.has(number)).sort((a, b) => a.timeMs - b.timeMs || a.number - b.number)
    expect(ran).toEqual(expected.map(({ number }) => number))
    expect(scheduler.executed).toBe(ran.length)
  })

  it('stops at the given time, and does not advance time for a cancelled event', () => {
    const scheduler = new Scheduler()
    const ran: string[] = []
    const never = scheduler.after(3, null, () => ran.push('cancelled'))
    scheduler.after(5, null, () => ran.push('late'))
    scheduler.after(0, null, () => ran.push('now'))
    cancel(never)
    while (scheduler.step(4)) continue
    expect([ran, scheduler.nowMs]).toEqual([['now'], 0])
    expect(scheduler.step(5)).toBe(true)
    expect([ran, scheduler.nowMs]).toEqual([['now', 'late'], 5])
    expect(scheduler.step(Infinity)).toBe(false)
  })

  it('drops the events of a dead owner, and hands those of a paused owner to `hold`', () => {
    const scheduler = new Scheduler()
    const held: ScheduledEvent[] = []
    const owner = { alive: true, paused: true, hold: (event: ScheduledEvent): void => void held.push(event) } satisfies EventOwner
    const ran: string[] = []
    scheduler.after(1, { ...owner, alive: false }, () => ran.push('dead'))
    scheduler.after(1, owner, () => ran.push('paused'))
    expect(scheduler.step(10)).toBe(false)
    expect([ran, held.length, scheduler.nowMs]).toEqual([[], 1, 1])
  })
})
