// @ts-check
/** An application that adds and runs no-op jobs, for bench/jobs.mjs. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

/** @typedef {{ add(): Promise<unknown>, work(concurrency: number): () => Promise<unknown>, left(): Promise<number> }} Jobs */

const DATA = { padding: 'x'.repeat(100) }
const { from, options } = JSON.parse(process.argv[2] ?? '')
let [isAdding, done] = [false, 0]

function handle() {
  done += 1
  if (isAdding) void jobs.add()
}

/** @returns {Promise<Jobs>} */
async function balsa() {
  const queue = (await (await import('balsa')).openStore(options)).queue('bench')
  return {
    add: () => queue.add(DATA),
    work(concurrency) {
      const worker = queue.work(handle, { concurrency })
      return () => worker.close()
    },
    left: () => queue.counts().then(({ waiting, running }) => waiting + running),
  }
}

/** @returns {Jobs} */
function bullmq() {
  const { Queue, Worker } = createRequire(join(from, 'index.js'))('bullmq')
  const queue = new Queue('bench', { connection: options, defaultJobOptions: { removeOnComplete: true } })
  return {
    add: () => queue.add('job', DATA),
    work(concurrency) {
      const worker = new Worker('bench', async () => handle(), { connection: options, concurrency })
      return () => worker.close()
    },
    left: () => queue.getJobCountByTypes('waiting', 'active'),
  }
}

const jobs = from === undefined ? await balsa() : bullmq()

const add = (/** @type {number} */ count) => Promise.all(Array.from({ length: count }, () => jobs.add()))

async function untilEmpty() {
  while ((await jobs.left()) > 0) await sleep(20)
}

/** @typedef {{ seeds: number, concurrency: number, ms: number }} Turn */

/** Runs the jobs that `fill` has added. @param {Turn} turn */
async function drain({ concurrency }) {
  const [startMs, before] = [performance.now(), done]
  const close = jobs.work(concurrency)
  await untilEmpty()
  const perSecond = (1000 * (done - before)) / (performance.now() - startMs)
  await close()
  return perSecond
}

/** Returns jobs per second while each handler adds the next job, which keeps the number of jobs constant. @param {Turn} turn */
async function circulate({ seeds, concurrency, ms }) {
  const close = jobs.work(concurrency)
  isAdding = true
  await add(seeds)
  await sleep(300)
  const [startMs, before] = [performance.now(), done]
  await sleep(ms)
  const perSecond = (1000 * (done - before)) / (performance.now() - startMs)
  isAdding = false
  await untilEmpty()
  await close()
  return perSecond
}

const STEPS = { circulate, drain, fill: (/** @type {Turn} */ { seeds }) => add(seeds).then(() => 0) }
process.on(
  'message',
  (/** @type {Turn & { step: keyof typeof STEPS }} */ turn) => void STEPS[turn.step](turn).then((rate) => process.send?.(rate)),
)
process.on('disconnect', () => process.exit())
process.send?.(0)
