import { connect } from 'balsa'

// Live configuration: read it once, then watch it. An invalid value is logged and ignored.
const store = await connect({ endpoints: (process.env.BALSA_ENDPOINTS ?? '127.0.0.1:2379').split(',') })
const stop = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stop.abort())

let config = { requestsPerSecond: 10 }

function use(entry) {
  try {
    const wanted = entry.json()
    if (!(wanted.requestsPerSecond > 0)) throw new Error('requestsPerSecond must be above 0')
    config = wanted
    console.log(`using ${JSON.stringify(config)}`)
  } catch (error) {
    console.log(`kept ${JSON.stringify(config)}: ${error.message}`)
  }
}

// Watches from the revision after the read, so that no change is missed.
async function follow() {
  const { entries, revision } = await store.range('config/limits', { signal: stop.signal, deadlineMs: Infinity })
  for (const entry of entries) use(entry)
  for await (const event of store.watch('config/limits', { fromRevision: revision + 1, only: 'puts', signal: stop.signal }))
    if (event.type === 'put') use(event.entry)
}

console.log(`using ${JSON.stringify(config)}`)
while (!stop.signal.aborted) {
  await follow().catch((error) => {
    // COMPACTED: the watch fell behind the history. Read the current value again.
    if (error.code !== 'COMPACTED' && error.code !== 'ABORTED') throw error
  })
}
await store.close()
