/** Tests schedules with several instances, wrong clocks, restarts and deploys. */
import type { CronOptions } from '@balsa/kv'
import { summarize } from '@balsa/kv/internal'
import type { AppInstance } from '@balsa/sim/internal'
import { describe, expect, it } from 'vitest'
import { Deployment } from './instances.test-support.js'

const FAST = { ttlMs: 2000 }

/** Returns helpers that start instances of one schedule, and record each tick's scheduled second and how late it ran. */
function schedule(site: Deployment, defaults: CronOptions = {}) {
  const originMs = site.wallMs
  const ticks: number[] = []
  const lateMs: number[] = []
  const start = (pattern = '*/10 * * * * *', clockErrorMs = 0): AppInstance => {
    const instance = site.start(clockErrorMs)
    instance.store.cron('tick', pattern, { ...FAST, ...defaults }, ({ scheduledAt }) => {
      ticks.push((scheduledAt.getTime() - originMs) / 1000)
      lateMs.push(site.wallMs - scheduledAt.getTime())
    })
    return instance
  }
  return { ticks, lateMs, start, passTo: (second: number) => site.pass(originMs + 1000 * second - site.wallMs) }
}

describe('a missed tick', () => {
  it('each tick runs once, whichever instance is killed just before it', async () => {
    const { ticks, start, passTo } = schedule(new Deployment())
    const instances = [start(), start(), start()]
    for (const [at, instance] of instances.entries()) {
      await passTo(10 * (at + 1) - 0.001)
      instance.kill()
      await passTo(10 * (at + 1) + 5)
      start()
    }
    await passTo(45)
    expect(ticks).toEqual([10, 20, 30, 40])
  })

  it.each([
    ['latest', 45, [10, 40, 50]],
    ['all', 45, [10, 20, 30, 40, 50]],
    ['skip', 45, [10, 40, 50]],
  ] as const)('a schedule catches up after all instances were down (missed: %s)', async (missed, backAt, expected) => {
    const { ticks, start, passTo } = schedule(new Deployment(), { missed })
    const instances = [start(), start()]
    await passTo(15)
    for (const instance of instances) instance.kill()
    await passTo(backAt)
    start()
    await passTo(55)
    expect(ticks).toEqual(expected)
  })

  it('a schedule with missed: skip drops a tick that is over a minute late', async () => {
    const { ticks, start, passTo } = schedule(new Deployment(undefined, 1), { missed: 'skip', ttlMs: 30_000 })
    const first = start('*/2 * * * *')
    await passTo(130)
    first.kill()
    await passTo(310)
    start('*/2 * * * *')
    await passTo(370)
    expect(ticks).toEqual([120, 360])
  })
})

describe('a wrong clock', () => {
  it.each([2, 3])('a fast clock on the first of %i instances fires no tick early', async (count) => {
    const { ticks, lateMs, start, passTo } = schedule(new Deployment())
    start(undefined, 3_600_000)
    await passTo(4)
    for (let at = 1; at < count; at++) start()
    await passTo(45)
    expect(ticks).toEqual([10, 20, 30, 40])
    expect(Math.min(...lateMs)).toBeGreaterThanOrEqual(0)
  })

  it('a slow clock on one of three instances delays no tick', async () => {
    const { ticks, lateMs, start, passTo } = schedule(new Deployment())
    for (const errorMs of [0, 0]) start(undefined, errorMs)
    await passTo(4)
    start(undefined, -3_600_000)
    await passTo(35)
    expect(ticks).toEqual([10, 20, 30])
    expect(Math.max(...lateMs)).toBeLessThan(500)
  })

  it('a schedule does not stall after an instance ran it alone with a clock one year ahead', async () => {
    const { ticks, start, passTo } = schedule(new Deployment())
    const wrong = start(undefined, 365 * 86_400_000)
    await passTo(12)
    wrong.kill()
    start()
    await passTo(35)
    expect(ticks.slice(1)).toEqual([20, 30])
  })

  it('a job added by an instance with a fast clock is not delayed', async () => {
    const site = new Deployment()
    const done: unknown[] = []
    site
      .start()
      .store.queue('q')
      .work((job) => done.push(job.data))
    await site.done(site.start(3_600_000).store.queue('q').add(1, { deadlineMs: 10_000 }))
    await site.pass(1000)
    expect(done).toEqual([1])
  })
})

describe('a clock that is corrected', () => {
  const HOUR = 3_600_000

  it.each([
    [1, 2, 0],
    [1, 8, 4],
    [1, 30, 4],
    [3, 8, 4],
  ])('a pattern with a step goes on (%i instances, %i hours ahead from second %i)', async (count, hours, fromSecond) => {
    const { ticks, start, passTo } = schedule(new Deployment(undefined, 1))
    const instances = Array.from({ length: count }, () => start())
    await passTo(fromSecond)
    for (const instance of instances) instance.clockStepMs = hours * HOUR
    await passTo(25)
    expect(ticks.splice(0).at(-1)).toBe(3600 * hours + 20)
    for (const instance of instances) instance.clockStepMs = 0
    await passTo(65)
    expect(ticks).toEqual([40, 50, 60])
  })

  it('a pattern with a step goes on after a restart with the right time', async () => {
    const { ticks, start, passTo } = schedule(new Deployment(undefined, 1))
    const wrong = start(undefined, 8 * HOUR)
    await passTo(12)
    wrong.kill()
    start()
    await passTo(35)
    expect(ticks).toEqual([8 * 3600 + 10, 20, 30])
  })

  it.each([
    ['a fixed time of day', '10 3 0 * * *', 180, [190], [expect.stringMatching(/tick: this instance's clock is \d+ s behind/)]],
    ['a correction of 30 s', '40 * * * * *', 30, [40, 100, 160], []],
  ])('no tick repeats with %s', async (_, pattern, aheadSeconds, expected, warnings) => {
    const site = new Deployment(undefined, 1)
    const { ticks, start, passTo } = schedule(site)
    const instance = start(pattern, 1000 * aheadSeconds)
    await passTo(12)
    instance.clockStepMs = -1000 * aheadSeconds
    await passTo(200)
    expect([ticks, site.warnings]).toEqual([expected, warnings])
  })

  it('one clock of three that is set back repeats no tick, and warns once', async () => {
    const site = new Deployment(undefined, 1)
    const { ticks, start, passTo } = schedule(site)
    const [slow] = [start(), start(), start()]
    await passTo(15)
    slow.clockStepMs = -HOUR
    await passTo(55)
    expect([ticks, site.warnings]).toEqual([[10, 20, 30, 40, 50], [expect.stringContaining('behind')]])
  })
})

describe('a change of daylight saving time in New York', () => {
  const run = async (start: string, pattern: string, minutes: number, restartAt = Infinity): Promise<string[]> => {
    const site = new Deployment(start, 1)
    const ticks: string[] = []
    const launch = (): AppInstance => {
      const instance = site.start()
      const options = { timeZone: 'America/New_York', ttlMs: 600_000 }
      instance.store.cron('tick', pattern, options, (tick) => ticks.push(tick.scheduledAt.toISOString().slice(11, 16)))
      return instance
    }
    const first = launch()
    await site.pass(60_000 * Math.min(minutes, restartAt))
    if (restartAt < minutes) {
      await site.done(first.store.close())
      launch()
      await site.pass(60_000 * (minutes - restartAt))
    }
    return ticks
  }

  it('a 02:30 schedule runs once on the day when daylight saving time skips 02:30', async () => {
    expect(await run('2027-03-14T06:20:00Z', '30 2 * * *', 140, 45)).toEqual(['07:00'])
  })

  it('a 01:30 schedule runs once on the day that repeats 01:30, even after a restart in the repeated hour', async () => {
    expect(await run('2027-11-07T05:20:00Z', '30 1 * * *', 80, 50)).toEqual(['05:30'])
  })

  it('a 15-minute schedule does not pause when daylight saving time starts or ends', async () => {
    expect(await run('2027-11-07T05:40:00Z', '*/15 * * * *', 85)).toEqual(['05:45', '06:00', '06:15', '06:30', '06:45', '07:00'])
    expect(await run('2027-03-14T06:40:00Z', '*/15 * * * *', 40)).toEqual(['06:45', '07:00', '07:15'])
  })
})

it('a schedule switches to the cron pattern of the newest instance, and back when that instance closes', async () => {
  const site = new Deployment()
  const { ticks, start, passTo } = schedule(site)
  start()
  start()
  await passTo(22)
  const next = start('5-59/10 * * * * *')
  await passTo(47)
  await site.done(next.store.close())
  await passTo(62)
  expect(ticks).toEqual([10, 20, 25, 35, 45, 50, 60])
})

describe('dead instances that still have their leases', () => {
  it.each([false, true])('a schedule resumes within seconds of each restart (the store restarts too: %s)', async (withStore) => {
    const site = new Deployment(undefined, 1)
    const { ticks, lateMs, start } = schedule(site, { ttlMs: 600_000 })
    for (const pattern of ['* * * * * *', '* * * * * *', '0-59 * * * * *', '* * * * * *']) {
      const instance = start(pattern)
      await site.pass(12_000)
      expect(ticks.splice(0).length).toBeGreaterThanOrEqual(9)
      await site.until(() => ticks.length > 0)
      await site.pass(100)
      instance.kill()
      if (withStore) site.world.crash(site.world.member(1), 'test')
      await site.pass(20_000)
      if (withStore) site.world.member(1).start()
    }
    expect(Math.min(...lateMs)).toBeGreaterThanOrEqual(0)
  })

  it('a survivor keeps up with many schedules', async () => {
    const site = new Deployment(undefined, 1)
    const instances = [site.start(), site.start(), site.start()]
    let ticks = 0
    for (const { store } of instances) for (let n = 0; n < 10; n++) store.cron(`s${n}`, '* * * * * *', () => ++ticks)
    await site.pass(5900)
    for (const instance of instances.slice(1)) instance.kill()
    ticks = 0
    await site.pass(10_000)
    expect(ticks).toBe(100)
  })

  it('an embedded instance resumes a schedule at once although it died during a tick', async () => {
    const site = new Deployment(undefined, 1)
    const first = site.start(0, { member: 'a' })
    first.store.cron('tick', '* * * * * *', () => first.kill())
    await site.until(() => !first.alive)
    let ticks = 0
    site.start(0, { member: 'a' }).store.cron('tick', '* * * * * *', () => ++ticks)
    await site.pass(4000)
    expect(ticks).toBeGreaterThanOrEqual(4)
  })

  it('a fast clock fires nothing early while the other instances are frozen', async () => {
    const { ticks, lateMs, start, passTo } = schedule(new Deployment(undefined, 1), { ttlMs: 600_000 })
    const others = [start(), start()]
    await passTo(12)
    for (const instance of others) instance.freeze(15_000)
    start(undefined, 3_600_000)
    await passTo(45)
    expect(ticks).toEqual([10, 20, 30, 40])
    expect(Math.min(...lateMs)).toBeGreaterThanOrEqual(0)
  })

  it('a fast clock that has run a schedule alone fires no more ticks once others have joined', async () => {
    const { ticks, start, passTo } = schedule(new Deployment(undefined, 1))
    start(undefined, 3_600_000)
    await passTo(12)
    start()
    start()
    await passTo(45)
    expect(ticks).toEqual([3610])
  })
})

it('with missed: skip, a tick that has waited behind a long run is dropped', async () => {
  const site = new Deployment(undefined, 1)
  const instance = site.start()
  const minutes: number[] = []
  instance.store.cron('tick', '*/3 * * * *', { missed: 'skip' }, ({ scheduledAt }) =>
    instance.sleep(minutes.push(scheduledAt.getUTCMinutes()) === 1 ? 300_000 : 1),
  )
  await site.pass(600_000)
  expect(minutes).toEqual([3, 9])
})

it('with missed: skip, a tick that has begun is retried however late', async () => {
  const site = new Deployment(undefined, 1)
  const attempts: number[] = []
  site.start().store.cron('tick', '1 0 * * *', { missed: 'skip', backoffMs: 120_000, onError: () => undefined }, ({ attempt }) => {
    if (attempts.push(attempt) === 1) throw new Error('not yet')
  })
  await site.pass(200_000)
  expect(attempts).toEqual([1, 2])
})

it.each([0, 3_600_000])('with missed: skip, an instance with a fast clock drops no tick (the first is %i ms ahead)', async (aheadMs) => {
  const { ticks, start, passTo } = schedule(new Deployment(undefined, 1), { missed: 'skip' })
  start(undefined, aheadMs)
  await passTo(4)
  start(undefined, 3_600_000 - aheadMs)
  await passTo(85)
  expect(ticks).toEqual([10, 20, 30, 40, 50, 60, 70, 80])
})

it('a hung schedule reports the last tick that started, and how long the next has been overdue', async () => {
  const site = new Deployment(undefined, 1)
  const originMs = site.wallMs
  const { store } = site.start()
  store.cron('tick', '*/10 * * * * *', () => new Promise(() => undefined))
  const summaryAt = async (ms: number): Promise<unknown> => {
    await site.pass(originMs + ms - site.wallMs)
    return site.done(
      summarize(
        (transaction) => store.transaction(transaction),
        null,
        () => originMs + ms,
      ),
    )
  }
  expect(await summaryAt(15_000)).toMatchObject([{ oldestMs: 0 }])
  expect(await summaryAt(75_000)).toMatchObject([{ oldestMs: 55_000, schedule: { lastMs: originMs + 10_000 } }])
})

it('a second schedule with the same name warns, and replaces the pattern and handler of the first', async () => {
  const site = new Deployment(undefined, 1)
  const { store } = site.start()
  const runs: string[] = []
  const first = store.cron('digest', '9 * * * * *', () => runs.push('first'))
  const second = store.cron('digest', '17 * * * * *', (tick) => runs.push(`second ${tick.scheduledAt.getUTCSeconds()}`))
  store.namespace('other/').cron('digest', '@daily', () => undefined)
  await site.pass(180_000)
  expect([runs, await site.done(first.stopped)]).toEqual([['second 17', 'second 17', 'second 17'], null])
  void second.close()
  store.cron('digest', '@daily', () => undefined)
  expect(site.warnings).toEqual([expect.stringMatching(/digest.*"17 \*.*"9 \*/)])
})
