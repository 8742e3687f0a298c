import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'balsa'

// A job queue. If a worker dies, another takes over its job, and the result is still written once.
//
//   node jobs.mjs add 'some work' 'more work'
//   node jobs.mjs work
const store = await connect({ endpoints: (process.env.BALSA_ENDPOINTS ?? '127.0.0.1:2379').split(',') })
const queue = store.queue('example')
const [, , command, ...words] = process.argv

if (command === 'add') {
  await Promise.all(words.map((word) => queue.add(word)))
  await store.close()
} else {
  for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => void store.close())
  queue.work(perform, { ttlMs: Number(process.env.TTL_MS ?? 30_000) })
}

async function perform({ id, data, signal, commit }) {
  await sleep(Number(process.env.WORK_MS ?? 10), null, { signal })
  await commit([{ type: 'put', key: `results/${id}`, value: data }])
  console.log(`done: ${data}`)
}
