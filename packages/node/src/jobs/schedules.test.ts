/** Schedules on two instances. schedules.slow.test.ts has outages, deploys and corrected clocks. */
import { expect, it } from 'vitest'
import { Deployment } from './instances.test-support.js'

it.each([
  { aheadMs: 0, warns: false },
  { aheadMs: 600_000, warns: true },
])('runs each tick once if one clock is off by $aheadMs ms (warning: $warns)', async ({ aheadMs, warns }) => {
  const site = new Deployment(undefined, 1)
  const seconds: number[] = []
  for (const clockErrorMs of [0, aheadMs]) {
    site.start(clockErrorMs).store.cron('tick', '*/10 * * * * *', { ttlMs: 2000 }, (tick) => seconds.push(tick.scheduledAt.getUTCSeconds()))
    await site.pass(3000)
  }
  await site.pass(29_000)
  expect({ seconds, warns: site.warnings.some((text) => text.includes('a tick is overdue')) }).toEqual({ seconds: [10, 20, 30], warns })
})
