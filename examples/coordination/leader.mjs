import { connect } from 'balsa'

// One instance works and the others stand by. On SIGTERM the leader finishes its current work and hands over.
// A killed or frozen leader is replaced when its lease expires.
const store = await connect({ endpoints: (process.env.BALSA_ENDPOINTS ?? '127.0.0.1:2379').split(',') })
const name = process.env.NAME ?? `instance ${process.pid}`
const stop = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stop.abort())

const watching = (async () => {
  for await (const leader of store.election('mailer').observe({ signal: stop.signal }))
    console.log(leader === null ? 'nobody leads' : `${leader.text()} leads`)
})()

await store.lead(
  'mailer',
  async (lead) => {
    console.log(`I lead, with token ${lead.fencingToken}`)
    while (!lead.signal.aborted) await sendOneMail(lead)
    console.log('I stop')
  },
  { value: name, signal: stop.signal, ttlMs: Number(process.env.TTL_MS ?? 10_000) },
)
await watching
await store.close()

// The fence rejects the writes of a leader that was frozen and has been replaced.
async function sendOneMail({ fence, fencingToken, signal }) {
  try {
    await store.append('mailer-log', `${fencingToken} `, { fence, signal, deadlineMs: Infinity })
  } catch (error) {
    if (!signal.aborted && error.code !== 'FENCED') throw error
  }
  await new Promise((resolve) => setTimeout(resolve, 50))
}
