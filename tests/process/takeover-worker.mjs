// @ts-check
/** One process of takeover.test.mjs. It works until it gets a message, records what it sees, and exits with an error if any call fails. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { appendFileSync, readFileSync, renameSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { clusterVersionOf, PREVIOUS } from '../release/released-build.mjs'

/** Longer than the test, so that only a known death frees a job, and nothing excuses a lost lock. */
const ttlMs = 600_000
const [dataDir = '', journal = '', name = '', module = 'balsa'] = process.argv.slice(2)
const now = () => Number(process.hrtime.bigint() / 1000n)
const record = (/** @type {object} */ event) => appendFileSync(journal, `\n${JSON.stringify({ ...event, name, at: now() })}`)

let isStopping = false
const stopping = once(process, 'message').then(() => (isStopping = true))
const exitIfOrphaned = () => process.exit(1)
process.once('disconnect', exitIfOrphaned)

// The test leaves the name of a signal in a file. The first process of this build that starts a member takes the file, and gets the signal.
process.on('worker', () => {
  if (module !== 'balsa') return
  try {
    renameSync(`${journal}.signal`, `${journal}.${name}`)
  } catch {
    return
  }
  record({ type: 'claimed' })
  process.kill(process.pid, readFileSync(`${journal}.${name}`, 'utf8'))
})

/** @type {typeof import('balsa')} */
const { openStore } = await import(module)
/** Lets a process of the previous release run the member. */
const maxClusterVersion = clusterVersionOf(PREVIOUS)
const store = await openStore({ dataDir, shared: true, deadlineMs: 120_000, openTimeoutMs: 120_000, maxClusterVersion })
const own = await store.lock(`own/${name}`, { ttlMs })
const [short, long] = [store.queue('short', { crashes: 100 }), store.queue('long', { crashes: 100 })]

/** @param {import('balsa').Job<unknown>} job @param {() => Promise<unknown>} work */
async function runJob(job, work) {
  record({ type: 'run', job: job.data })
  await work()
  await job.commit([{ type: 'append', key: `done/${job.data}`, value: 'x' }])
}

/** @param {import('balsa').Queue<unknown>} queue @param {string} job */
async function add(queue, job) {
  await queue.add(job)
  record({ type: 'added', job })
}

/** @param {'increment' | 'get'} type */
async function counterCall(type) {
  const start = now()
  record({ type: `${type} sent` })
  const value = type === 'get' ? Number((await store.get('n'))?.text() ?? 0) : await store.increment('n')
  record({ type, start, value })
  return value
}

let sequence = 0
async function pipeline() {
  const numbers = Array.from({ length: 20 }, () => ++sequence)
  const [results] = await Promise.all([
    Promise.all(numbers.map(() => store.increment(`sequence/${name}`))),
    ...numbers.slice(0, 3).map(() => counterCall('increment')),
  ])
  assert.deepEqual(results, numbers, 'each write takes effect once, and in order')
  await counterCall('get')
  await store.put(`fenced/${name}`, '', { fence: own.fence })
  assert.ok(own.isHeld)
}

/** The TTL is short, so that a killed holder does not stop the others for long. A takeover may therefore outlast it. */
async function contend() {
  const held = await store.lock('mutex', { ttlMs: 2000 })
  try {
    const value = Number((await store.get('guarded'))?.text() ?? 0) + 1
    await store.put('guarded', String(value), { fence: held.fence })
    record({ type: 'guarded', value, token: held.fencingToken })
  } catch (error) {
    if (held.isHeld || /** @type {import('balsa').BalsaError} */ (error).code !== 'FENCED') throw error
  }
  await held.release()
}

let watched = 0
/** @param {AsyncIterable<import('balsa').WatchEvent>} watch */
async function follow(watch) {
  for await (const event of watch) {
    const value = event.type === 'put' ? Number(event.entry.text()) : NaN
    assert.ok(watched === 0 || value === watched + 1, `the watch went from ${watched} to ${value}`)
    watched = value
  }
}

/** @param {number} pauseMs @param {(round: number) => Promise<unknown>} step */
async function repeat(pauseMs, step) {
  const isOver = () => isStopping
  for (let round = 0; !isOver(); round++) await step(round).then(() => sleep(pauseMs))
}

const following = follow(await store.startWatch('n'))
await add(long, `long-${name}`)
const workers = [
  short.work((job) => runJob(job, () => sleep(20)), { ttlMs }),
  long.work((job) => runJob(job, () => stopping), { ttlMs, concurrency: 1 }),
]
await Promise.all([repeat(5, pipeline), repeat(50, contend), repeat(100, (round) => add(short, `${name}-${round}`))])
const last = await counterCall('increment')
const hasSeenAll = () => watched >= last
while (!hasSeenAll()) await sleep(10)
await Promise.all([own.release(), ...workers.map((worker) => worker.close({ graceMs: Infinity }))])
await store.close()
await following
process.off('disconnect', exitIfOrphaned).disconnect?.()
