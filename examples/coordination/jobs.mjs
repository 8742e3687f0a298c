import { connect } from 'balsa'

// A job queue. A worker claims a job with a key on its lease, so another worker takes over if it dies.
// One transaction finishes the job, and only for the worker that still holds the claim.
//
//   node jobs.mjs add 'some work' 'more work'
//   node jobs.mjs work
const store = await connect({ endpoints: (process.env.BALSA_ENDPOINTS ?? '127.0.0.1:2379').split(',') })
const [, , command, ...words] = process.argv

if (command === 'add') {
  for (const [at, word] of words.entries()) await store.put(`jobs/${Date.now()}-${process.pid}-${at}`, word)
  await store.close()
} else await work()

async function work() {
  const stop = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => stop.abort())
  while (!stop.signal.aborted) {
    await workWithLease(stop.signal).catch((error) => {
      // A cluster outage outlasted a call. The claims end with the lease, so unfinished jobs run again.
      if (!['DEADLINE', 'OUTCOME_UNKNOWN', 'LEASE_NOT_FOUND', 'ABORTED'].includes(error.code)) throw error
      if (error.code !== 'ABORTED') console.error(`retrying: ${error.message}`)
    })
  }
  await store.close()
}

async function workWithLease(stop) {
  const lease = await store.lease(Number(process.env.TTL_MS ?? 10_000), { signal: stop })
  try {
    const until = AbortSignal.any([lease.signal, stop])
    while (!until.aborted) await change(await workOff(lease, until), until)
  } finally {
    await lease.release()
  }
}

// Takes the oldest jobs first. Returns the revision at which nothing was left to claim.
async function workOff(lease, until) {
  let from = 'jobs/'
  let since = null
  for (;;) {
    const { entries, more, revision } = await store.range({ from, to: 'jobs0' }, { limit: 100 })
    since ??= revision
    let claimed = 0
    for (const job of entries) {
      if (until.aborted) return since
      if (await claim(job, lease)) claimed += await perform(job, lease, until)
    }
    if (claimed > 0) [from, since] = ['jobs/', null]
    else if (more) from = `${nameOf(entries.at(-1))}\0`
    else return since
  }
}

function nameOf(job) {
  return job.keyText()
}

function claimOf(job) {
  return `claims/${nameOf(job).slice('jobs/'.length)}`
}

function resultOf(job) {
  return `results/${nameOf(job).slice('jobs/'.length)}`
}

async function claim(job, lease) {
  const { succeeded } = await store.transaction({
    compare: [
      { key: job.key, modRevision: job.modRevision },
      { key: claimOf(job), createRevision: 0 },
    ],
    success: [{ type: 'put', key: claimOf(job), value: '', lease: lease.id }],
  })
  return succeeded
}

async function perform(job, lease, until) {
  await new Promise((resolve) => setTimeout(resolve, Number(process.env.WORK_MS ?? 10)))
  if (until.aborted) return 0
  const { succeeded } = await store.transaction({
    compare: [{ key: claimOf(job), lease: lease.id }],
    success: [
      { type: 'delete', key: job.key },
      { type: 'delete', key: claimOf(job) },
      { type: 'put', key: resultOf(job), value: job.text() },
    ],
  })
  if (succeeded) console.log(`done: ${job.text()}`)
  return 1
}

// Returns when a job was added or a claim ended after this revision.
async function change(revision, signal) {
  const wake = new AbortController()
  const either = AbortSignal.any([signal, wake.signal])
  const first = async (prefix, only) => {
    for await (const _ of store.watch({ prefix }, { only, fromRevision: revision + 1, signal: either })) return
  }
  const ignored = (error) => {
    if (error.code !== 'ABORTED' && error.code !== 'COMPACTED') throw error
  }
  const both = [first('jobs/', 'puts').catch(ignored), first('claims/', 'deletes').catch(ignored)]
  await Promise.race(both)
  wake.abort()
  await Promise.all(both)
}
