/** The rows of "Defaults that differ", by their first cell. Balsa's side returns its default, and then the result of the row's advice. */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../packages/balsa/dist/index.js'
import { Running } from '../checks.mjs'
import { eventually, heldHandler } from './sides.mjs'

const BALSA = new URL('../../../packages/balsa/dist/index.js', import.meta.url).href

/** Runs a scenario on a queue with the default options, and on one with `advice`. */
const withAdvice = (advice, scenario) => (side) =>
  Promise.all([{}, advice].map((options, at) => scenario(side.store.queue(`q${at}`, options), { ...side, options })))

/** Returns a handler that always throws, and the times of its runs. */
function failing() {
  const times = []
  return { times, handler: () => Promise.reject(new Error(`run ${times.push(Date.now())}`)) }
}

const untilDead = (queue) => eventually(async () => (await queue.counts()).dead === 1)
const untilFailed = (queue) => eventually(async () => (await queue.getFailedCount()) === 1)
const secondsBetween = (times) => times.slice(1, 3).map((time, at) => Math.floor((time - times[at]) / 1000))

/** Restarts a worker whose handler kills its process, until the job has failed. Returns the number of runs. */
async function countCrashes(code, cwd, hasFailed) {
  const program = `const handler = () => process.kill(process.pid, 'SIGKILL')\n${code}`
  for (let runs = 0; ; runs++) {
    const worker = new Running(process.execPath, ['--input-type=module', '--eval', program], { cwd })
    let hasEnded = false
    void worker.ended.then(() => (hasEnded = true))
    await eventually(async () => hasEnded || (await hasFailed()))
    if (!hasEnded) return worker.end('SIGKILL').then(() => runs)
    if (worker.err !== '') throw new Error(worker.err)
  }
}

/** Closes a worker during a job of 12 s. Returns whether that job had finished by then. */
async function closeDuringJob(work, close) {
  let state = 'waiting'
  const worker = work(async ({ signal }) => {
    state = 'running'
    await sleep(12_000, null, { signal })
    state = 'finished'
  })
  await eventually(() => state === 'running')
  await close(worker)
  return state
}

/** Runs a program in New York's time zone. Returns the hour there, or in UTC, of the time that it prints. */
async function hoursOf(code, cwd) {
  const program = new Running(process.execPath, ['--input-type=module', '--eval', code], { cwd, env: { TZ: 'America/New_York' } })
  await program.until('\n', 120_000)
  await program.end('SIGKILL')
  const hourIn = (timeZone) => new Date(Number(program.out)).toLocaleString('en-GB', { timeZone, hour: 'numeric' })
  return ['UTC', 'America/New_York'].filter((timeZone) => Number(hourIn(timeZone)) === 9).join()
}

/** Returns whether a second run of a schedule starts during the first. */
async function overlaps({ runs, finish }) {
  await eventually(() => runs.length > 0)
  await sleep(3500)
  const { length } = runs
  finish()
  return length > 1
}

export const DEFAULTS = {
  'A handler always throws': {
    async bullmq({ queue, work }) {
      const { times, handler } = failing()
      work(handler)
      await queue.add('job', 1)
      return untilFailed(queue).then(() => times.length)
    },
    balsa: withAdvice({ attempts: 1 }, async (queue) => {
      const { times, handler } = failing()
      queue.work(handler)
      await queue.add(1)
      return untilDead(queue).then(() => times.length)
    }),
    fromBullmq: 1,
    fromBalsa: [5, 1],
  },
  'A job has attempts left': {
    async bullmq({ queue, work }) {
      const { times, handler } = failing()
      work(handler)
      await queue.add('job', 1, { attempts: 3 })
      return untilFailed(queue).then(() => secondsBetween(times))
    },
    balsa: withAdvice({ backoffMs: 0 }, async (queue) => {
      const { times, handler } = failing()
      queue.work(handler)
      await queue.add(1)
      return eventually(() => times.length >= 3).then(() => secondsBetween(times))
    }),
    fromBullmq: [0, 0],
    fromBalsa: [
      [1, 2],
      [0, 0],
    ],
  },
  'A job completes': {
    async bullmq({ queue, work, drained }) {
      work(() => 'result')
      const { id } = await queue.add('job', 1)
      await drained()
      return (await queue.getJob(id)).returnvalue
    },
    async balsa({ queue, drained }) {
      queue.work(() => 'result')
      const { id } = await queue.add(1)
      await drained()
      return queue.get(id)
    },
    fromBullmq: 'result',
    fromBalsa: null,
  },
  'A job ends its process': {
    async bullmq({ queue, name, connection, directory }) {
      await queue.add('job', 1)
      const options = JSON.stringify({ connection, lockDuration: 1000, stalledInterval: 500 })
      const code = `new (await import('bullmq')).Worker('${name}', handler, ${options})`
      return countCrashes(code, directory, async () => (await queue.getFailedCount()) === 1)
    },
    balsa: withAdvice({ crashes: 2 }, async (queue, { name, endpoints, options }) => {
      await queue.add(1)
      const code = `const store = await (await import('${BALSA}')).connect(${JSON.stringify({ endpoints })})
        store.namespace('${name}/').queue('${queue.name}', ${JSON.stringify(options)}).work(handler, { ttlMs: 3000, onError() {} })`
      return countCrashes(code, undefined, async () => (await queue.counts()).dead === 1)
    }),
    fromBullmq: 2,
    fromBalsa: [3, 2],
  },
  'A worker is closed during a long job': {
    async bullmq({ queue, work }) {
      await queue.add('job', 1)
      return [await closeDuringJob(work, (worker) => worker.close()), await queue.count()]
    },
    balsa: ({ store }) =>
      Promise.all(
        [undefined, Infinity].map(async (graceMs) => {
          const queue = store.queue(`q${graceMs}`)
          await queue.add(1)
          return [await closeDuringJob(queue.work, (worker) => worker.close({ graceMs })), (await queue.counts()).waiting]
        }),
      ),
    fromBullmq: ['finished', 0],
    fromBalsa: [
      ['running', 1],
      ['finished', 0],
    ],
  },
  'A running job is removed': {
    async bullmq({ queue, work }) {
      const { runs, handler, finish } = heldHandler()
      work(handler)
      const { id } = await queue.add('job', 1)
      await eventually(() => runs.length > 0)
      return [await queue.remove(id), await queue.getJobState(id), finish()].slice(0, 2)
    },
    async balsa({ queue }) {
      let signal
      queue.work((job) => heldHandler().handler({ signal: (signal = job.signal) }))
      const { id } = await queue.add(1)
      await eventually(() => signal !== undefined)
      const seen = [(await queue.get(id)).state, await queue.cancel(id)]
      await eventually(() => signal.aborted)
      return [...seen, await queue.get(id)]
    },
    fromBullmq: [0, 'active'],
    fromBalsa: ['running', true, null],
  },
  'A schedule has the pattern `0 9 * * *`': {
    bullmq: ({ name, connection, directory }) =>
      hoursOf(
        `const queue = new (await import('bullmq')).Queue('${name}', ${JSON.stringify({ connection })})
        await queue.upsertJobScheduler('tick', { pattern: '0 9 * * *' })
        console.log(String((await queue.getJobScheduler('tick')).next))`,
        directory,
      ),
    balsa: ({ name, endpoints }) =>
      Promise.all(
        [{}, { timeZone: 'America/New_York' }].map((options, at) =>
          hoursOf(`const store = (await (await import('${BALSA}')).connect(${JSON.stringify({ endpoints })})).namespace('${name}/${at}/')
            store.cron('tick', '0 9 * * *', ${JSON.stringify(options)}, () => {})
            for await (const { entry } of store.watch('_jobs/1/cron:tick/schedule', { fromRevision: 1 }))
              console.log(String(JSON.parse(entry.text()).nextMs))`),
        ),
      ),
    fromBullmq: 'America/New_York',
    fromBalsa: ['UTC', 'America/New_York'],
  },
  'A tick is due while the last one runs': {
    async bullmq({ queue, work }) {
      const held = heldHandler()
      await queue.upsertJobScheduler('tick', { pattern: '* * * * * *' })
      for (const _ of [1, 2]) work(held.handler)
      return overlaps(held)
    },
    async balsa({ store, queue, name, endpoints }) {
      const [ticks, jobs] = [heldHandler(), heldHandler()]
      const other = await connect({ endpoints })
      for (const instance of [store, other.namespace(`${name}/`)]) instance.cron('tick', '* * * * * *', ticks.handler)
      store.cron('adding', '* * * * * *', (tick) => tick.commit([queue.adding(1)]))
      for (const _ of [1, 2]) queue.work(jobs.handler)
      const seen = await Promise.all([ticks, jobs].map(overlaps)).catch((error) => error)
      await other.close()
      return seen
    },
    fromBullmq: true,
    fromBalsa: [false, true],
  },
}
