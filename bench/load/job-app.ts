/** An application that adds and runs no-op jobs, for bench/jobs.ts. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { openStore, Store, Tick } from 'balsa'

interface Jobs {
  store?: Store
  add(group?: string): Promise<unknown>
  work(concurrency: number): () => Promise<unknown>
  left(): Promise<number>
}

const DATA = { padding: 'x'.repeat(100) }
const { from, options, module = 'balsa' } = JSON.parse(process.argv[2] ?? '')
let [isAdding, done] = [false, 0]

function handle() {
  done += 1
  if (isAdding) void jobs.add()
}

async function balsa(): Promise<Jobs> {
  const store = await ((await import(module)) as { openStore: typeof openStore }).openStore(options)
  const queue = store.queue('bench')
  return {
    store,
    add: (group) => queue.add(DATA, group === undefined ? {} : { group }),
    work(concurrency) {
      const worker = queue.work(handle, { concurrency })
      return () => worker.close()
    },
    left: () => queue.counts().then(({ waiting, running }) => waiting + running),
  }
}

function bullmq(): Jobs {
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

const add = (count: number, group?: string) => Promise.all(Array.from({ length: count }, () => jobs.add(group)))

async function untilEmpty() {
  while ((await jobs.left()) > 0) await sleep(20)
}

interface Turn {
  seeds: number
  concurrency: number
  ms: number
  atMs: number
  group?: string
}

/** Runs the jobs that `fill` has added. */
async function drain({ concurrency }: Turn) {
  const [startMs, before] = [performance.now(), done]
  const close = jobs.work(concurrency)
  await untilEmpty()
  const perSecond = (1000 * (done - before)) / (performance.now() - startMs)
  await close()
  return perSecond
}

/** Returns jobs per second while each handler adds the next job, which keeps the number of jobs constant. */
async function circulate({ seeds, concurrency, ms }: Turn) {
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

/** Like `drain`, but returns the CPU time in ms. */
async function cost({ concurrency }: Turn) {
  const before = process.cpuUsage()
  const close = jobs.work(concurrency)
  while ((await jobs.left()) > 0) await sleep(200)
  const { user, system } = process.cpuUsage(before)
  await close()
  return (user + system) / 1000
}

/** Declares `seeds` schedules that are due at `atMs`, and reports how late each tick starts here. */
function schedule({ seeds, atMs }: Turn) {
  const report = (tick: Tick) => process.send?.({ lateMs: Date.now() - tick.scheduledAt.getTime() })
  const pattern = `${new Date(atMs).getUTCSeconds()} * * * * *`
  for (let n = 0; n < seeds; n++) jobs.store?.cron(`s${n}`, pattern, report)
  return Promise.resolve(0)
}

const STEPS = { circulate, drain, cost, schedule, fill: ({ seeds, group }: Turn) => add(seeds, group).then(() => 0) }
process.on('message', (turn: Turn & { step: keyof typeof STEPS }) => void STEPS[turn.step](turn).then((rate) => process.send?.(rate)))
process.on('disconnect', () => process.exit())
process.send?.(0)
