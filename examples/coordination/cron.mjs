import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'balsa'

// Runs a job once per period on one of several instances. The last tick is stored under the leader's fence,
// so a failover does not repeat it.
const store = await connect({ endpoints: (process.env.BALSA_ENDPOINTS ?? '127.0.0.1:2379').split(',') })
const periodMs = Number(process.env.PERIOD_MS ?? 60_000)
const stop = new AbortController()
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => stop.abort())

await store.lead(
  'cron/report',
  async ({ signal, fence }) => {
    // Wait through a cluster outage for as long as this instance leads.
    const whileLeading = { signal, deadlineMs: Infinity }
    while (!signal.aborted) {
      // The start of the period, which stays comparable if the period is changed later.
      const tick = Math.floor(Date.now() / periodMs) * periodMs
      const last = Number((await store.get('cron-done/report', whileLeading))?.text() ?? 0)
      if (tick > last) {
        // Recording the tick first gives at-most-once. Record it after the job for at-least-once.
        await store.put('cron-done/report', String(tick), { fence, ...whileLeading })
        await report(tick, signal)
      }
      // Sleep until the next period, but a day at most: timers overflow after 24 days.
      await sleep(Math.min(Math.max(0, tick + periodMs - Date.now()), 86_400_000), null, { signal }).catch(() => undefined)
    }
  },
  { signal: stop.signal, ttlMs: Number(process.env.TTL_MS ?? 10_000) },
)
await store.close()

async function report(tick, signal) {
  signal.throwIfAborted()
  console.log(`tick ${tick}`)
}
