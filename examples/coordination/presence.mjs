import { connect } from 'balsa'

// Who is here? Everybody has a key that vanishes with its lease: at once when it leaves, and after the lease's time when it dies.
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
    // After a long pause of this process the lease may be gone: then it comes back with a new one.
    await ended(AbortSignal.any([lease.signal, stop.signal]))
  } finally {
    await lease.release()
  }
}

const ended = (signal) => new Promise((resolve) => (signal.aborted ? resolve() : signal.addEventListener('abort', resolve, { once: true })))

/** First everybody who is there, then what changes behind that revision: nothing is missed in between. */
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

/** What is no reason to end: a cluster that is away for longer than a call waits, and history that this process slept through. */
const PASSING = ['DEADLINE', 'OUTCOME_UNKNOWN', 'LEASE_NOT_FOUND', 'COMPACTED', 'ABORTED']

async function again(work) {
  while (!stop.signal.aborted) {
    await work().catch((error) => {
      if (!PASSING.includes(error.code)) throw error
      if (error.code !== 'ABORTED') console.error(`once more: ${error.message}`)
    })
  }
}

await Promise.all([again(beThere), again(look)])
await store.close()
