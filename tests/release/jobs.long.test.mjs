/** Jobs and schedules of the previous release survive a rolling upgrade, and its workers share a queue with this release's. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { openStore } from 'balsa'
import { until } from '../support/local-cluster.mjs'
import { appDirectory } from '../process/apps.mjs'
import { clusterVersionOf, PREVIOUS, releasedBuild } from './released-build.mjs'

const RELEASED = pathToFileURL(releasedBuild().index).href
const LINES = ['alone', 'once', 'keyed', 'g0', 'g1']
const PATIENT = { timeoutMs: 120_000, intervalMs: 200 }

const APP = `
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'

const [module, release, options] = JSON.parse(process.argv[2])
const store = await (await import(module)).openStore({ ...options, deadlineMs: 60_000 })
const append = (key, value) => ({ type: 'append', key: 'log/' + key, value: value + ' ' })
const patient = { attempts: Infinity, crashes: Infinity, backoffMs: 50 }

const queue = store.queue('work', patient)
queue.work(async (job) => {
  const { line, name, from, fails } = job.data
  await sleep(10)
  if (fails && job.attempt === 1) throw new Error('not yet')
  await job.commit([append('done/' + line, name), append(from + ' to ' + release + '/' + line, 'x')])
}, { concurrency: 4, ttlMs: 3000 })
store.cron('tick', '* * * * * *', { ...patient, missed: 'all', ttlMs: 3000 }, (tick) => tick.commit([append('ticks', tick.scheduledAt / 1000)]))

let isAdding = true
const producing = (async () => {
  for (let n = 0; isAdding; await sleep(30)) {
    if ((await queue.counts()).waiting > 40) continue
    const name = process.pid + '.' + n++
    const operations = ${JSON.stringify(LINES)}.flatMap((line) => {
      const options = { alone: {}, once: { once: 'only ' + name }, keyed: { coalesce: name, once: name } }[line] ?? { group: line }
      options.priority = (n % 3) - 1
      return [append('added/' + line, name), queue.adding({ line, name, from: release, fails: n % 7 === 0 }, options)]
    })
    await store.transaction({ success: operations })
  }
})()
for await (const command of createInterface(process.stdin)) {
  if (command !== 'read') {
    isAdding = false
    await producing
  }
  if (command === 'close') await store.close().then(() => process.exit(0))
  const { entries } = await store.namespace('log/').range({ prefix: '' })
  console.log('logs', JSON.stringify(Object.fromEntries(entries.map((entry) => [entry.keyText(), entry.text().trim().split(' ')]))))
}
`

/** Sends a command to an instance, and returns the logs that it then reads. */
async function ask(app, command = 'read') {
  const from = app.output().length
  app.child.stdin.write(`${command}\n`)
  const line = await until(() => /^logs (.*)\n/m.exec(app.output().slice(from))?.[1], { what: 'the logs', ...PATIENT, intervalMs: 50 })
  return JSON.parse(line)
}

async function upgradeUnderLoad(t) {
  const site = await appDirectory(t)
  site.write('app.js', APP)
  function start(id, release) {
    const module = release === 'new' ? 'balsa' : RELEASED
    return site.start(['app.js', JSON.stringify([module, release, { id, dataDir: id, members: site.members, insecure: true }])])
  }
  const apps = { a: start('a', 'old'), b: start('b', 'old'), c: start('c', 'old') }
  const untilLogs = (id, what, holds) => until(async () => holds(await ask(apps[id])), { what, ...PATIENT })
  const nextTick = (id, second = Date.now() / 1000) => untilLogs(id, 'a tick', ({ ticks = [] }) => Number(ticks.at(-1)) > second)

  await Promise.all(Object.keys(apps).map((id) => nextTick(id)))
  for (const id of Object.keys(apps)) {
    if (id === 'b') apps[id].child.kill('SIGKILL')
    else apps[id].child.stdin.write('close\n')
    await apps[id].exited
    apps[id] = start(id, 'new')
    await nextTick(id)
    const crossings = ['old to new', 'new to old'].flatMap((way) => ['alone', 'once', 'keyed'].map((line) => `${way}/${line}`))
    await untilLogs(id, "each release to run the other's jobs", (logs) => crossings.every((key) => key in logs))
  }
  await Promise.all(Object.values(apps).map((app) => ask(app, 'stop')))
  await untilLogs('a', 'the last jobs', (logs) => LINES.every((line) => logs[`done/${line}`].length >= logs[`added/${line}`].length))
  await nextTick('a')

  const logs = await ask(apps.a)
  assert.deepEqual(
    logs.ticks,
    logs.ticks.map((_, at) => String(Number(logs.ticks[0]) + at)),
  )
  for (const line of LINES) {
    const inOrder = (names) => (line.startsWith('g') ? names : names.toSorted())
    assert.deepEqual(inOrder(logs[`done/${line}`]), inOrder(logs[`added/${line}`]), line)
  }
  for (const app of site.apps) assert.doesNotMatch(app.output(), /Warning: queue/)
  t.diagnostic(`${LINES.length * logs['done/alone'].length} jobs, ${logs.ticks.length} ticks`)
}

/** The previous release ends jobs in each way. */
async function endOnceJobs(t) {
  const { directory } = await appDirectory(t)
  const options = { dataDir: join(directory, 'data'), maxClusterVersion: clusterVersionOf(PREVIOUS) }
  async function using(open, use) {
    const store = await open(options)
    return use(store.queue('q', { attempts: 1 }), store).finally(() => store.close())
  }
  const jobs = ['completes', 'commits', 'dies', 'is cancelled'].flatMap((ending) =>
    [{}, { group: 'g' }, { coalesce: ending }].map((given, at) => [ending, { ...given, once: `${ending} ${at}`, onceMs: 0 }]),
  )
  const added = await using(openStore, (queue) => Promise.all(jobs.map((job) => queue.add(...job))))
  await using((await import(RELEASED)).openStore, async (queue) => {
    for (const [at, { id }] of added.entries()) if (jobs[at][0] === 'is cancelled') assert.equal(await queue.cancel(id), true)
    const handler = (job) => (job.data === 'dies' ? Promise.reject(new Error('no')) : job.data === 'commits' && job.commit([]))
    queue.work(handler, { onError: () => undefined })
    const isDone = ({ waiting, running }) => waiting + running === 0
    await until(() => queue.counts().then(isDone), { what: 'the jobs', ...PATIENT })
  })
  await using(openStore, async (queue, store) => {
    for (const job of jobs) await ('coalesce' in job[1] ? queue.add(...job) : store.transaction({ success: [queue.adding(...job)] }))
    assert.equal((await queue.counts()).waiting, jobs.length)
  })
}

test(`three instances go from ${PREVIOUS} to this release under load, and no job or tick is lost, doubled or reordered`, upgradeUnderLoad)
test(`a once key is free after ${PREVIOUS} has ended its job`, endOnceJobs)
