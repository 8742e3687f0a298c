import { connect } from 'balsa'

// Each instance has a key on its lease. The key is deleted when the instance leaves, or one TTL after it dies.
const store = await connect({ endpoints: (process.env.BALSA_ENDPOINTS ?? '127.0.0.1:2379').split(',') })
const name = process.env.NAME ?? `guest ${process.pid}`
const stop = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stop.abort())

const present = new Set()
const tell = () => console.log(`present: ${[...present].join(', ')}`)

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

// Lists all instances, then watches from the next revision, so that no change is missed.
async function look() {
  const { revision } = await store.range({ prefix: 'presence/' }, { limit: 1, signal: stop.signal })
  present.clear()
  for await (const { key } of store.entries({ prefix: 'presence/' }, { revision, signal: stop.signal })) present.add(nameOf(key))
  tell()
  for await (const event of store.watch({ prefix: 'presence/' }, { fromRevision: revision + 1, signal: stop.signal })) {
    if (event.type === 'put') present.add(nameOf(event.key))
    else if (event.type === 'delete') present.delete(nameOf(event.key))
    if (event.type !== 'progress' && !event.more) tell()
  }
}

const nameOf = (key) => new TextDecoder().decode(key).slice('presence/'.length)

// Errors that are worth a retry: a cluster outage, an expired lease, or a watch that fell behind.
const PASSING = ['DEADLINE', 'OUTCOME_UNKNOWN', 'LEASE_NOT_FOUND', 'COMPACTED', 'ABORTED']

async function again(work) {
  while (!stop.signal.aborted) {
    await work().catch((error) => {
      if (!PASSING.includes(error.code)) throw error
      if (error.code !== 'ABORTED') console.error(`retrying: ${error.message}`)
    })
  }
}

await Promise.all([again(beThere), again(look)])
await store.close()
