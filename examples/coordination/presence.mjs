import { connect } from 'balsa'

// Each instance has a key on its lease. The key is deleted when the instance leaves, or one TTL after it dies.
const store = await connect({ endpoints: (process.env.BALSA_ENDPOINTS ?? '127.0.0.1:2379').split(',') })
const name = process.env.NAME ?? `guest ${process.pid}`
const stop = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stop.abort())

// The mirror reconnects and reloads by itself.
const present = await store.namespace('presence/').mirror({ prefix: '' })
function tell() {
  const names = present.entries().map((entry) => entry.keyText())
  console.log(`present: ${names.join(', ')}`)
}
tell()
present.onChange(tell)

async function beThere() {
  const lease = await store.lease(Number(process.env.TTL_MS ?? 10_000), { signal: stop.signal })
  try {
    await store.put(`presence/${name}`, new Date().toISOString(), { lease: lease.id, signal: stop.signal })
    // The lease can expire during a long pause of this process. The caller then registers again.
    await ended(AbortSignal.any([lease.signal, stop.signal]))
  } finally {
    await lease.release()
  }
}

const ended = (signal) => new Promise((resolve) => (signal.aborted ? resolve() : signal.addEventListener('abort', resolve, { once: true })))

// Errors that are worth a retry: a cluster outage, or an expired lease.
const TRANSIENT = ['DEADLINE', 'OUTCOME_UNKNOWN', 'LEASE_NOT_FOUND', 'ABORTED']

while (!stop.signal.aborted) {
  await beThere().catch((error) => {
    if (!TRANSIENT.includes(error.code)) throw error
    if (error.code !== 'ABORTED') console.error(`retrying: ${error.message}`)
  })
}
await store.close()
