// @ts-check
/** Three instances of an application with a schedule and a queue go through kills, freezes and a rolling deploy. */
import assert from 'node:assert/strict'
import { sleep, until } from '../support/local-cluster.mjs'
import { appDirectory } from './apps.mjs'

const TTL_MS = 2000
const GROUPS = ['g0', 'g1', 'g2']

const APP = `
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, openStore } from 'balsa'

const [options, version] = [JSON.parse(process.argv[2]), process.argv[3]]
const store = await (options.endpoints ? connect : openStore)({ ...options, deadlineMs: 60_000 })
const append = (key, value) => ({ type: 'append', key, value: value + ' ' })
const patient = { attempts: Infinity, crashes: Infinity, backoffMs: 100 }

const queue = store.queue('work', { ...patient, limit: 5 })
queue.work(async (job) => {
  console.log('started', job.data)
  await sleep(150)
  await job.commit([append('done/' + job.group, job.data)])
}, { concurrency: 2, ttlMs: ${TTL_MS} })

store.cron('tick', '* * * * * *', { ...patient, missed: 'all', ttlMs: ${TTL_MS} }, async (tick) => {
  const second = tick.scheduledAt.getTime() / 1000
  const jobs = ${JSON.stringify(GROUPS)}.map((group) => queue.adding(second, { group }))
  await tick.commit([append('ticks', second), append('versions', version), ...jobs])
})

process.on('SIGTERM', () => store.close().then(() => process.exit(0)))
process.stdin.on('data', async () => {
  const entries = await store.getMany(['ticks', 'versions', ...${JSON.stringify(GROUPS)}.map((group) => 'done/' + group)], { deadlineMs: Infinity })
  console.log('logs', JSON.stringify(entries.map((entry) => entry?.text().trim().split(' ') ?? [])))
})
console.log('ready')
`

/**
 * @param {Pick<import('node:test').TestContext, 'after'>} context
 * @param {(id: string, members: Record<string, string>) => object} optionsOf the options of `openStore` or `connect`
 * @param {() => Promise<unknown>} [disruptStore] a further fault
 */
export async function survivesFaults(context, optionsOf, disruptStore) {
  const site = await appDirectory(/** @type {import('node:test').TestContext} */ (context))
  site.write('app.js', APP)
  const start = (/** @type {string} */ id, version = 'old') => site.start(['app.js', JSON.stringify(optionsOf(id, site.members)), version])
  const apps = { a: start('a'), b: start('b'), c: start('c') }
  const ids = /** @type {const} */ (['a', 'b', 'c'])
  await Promise.all(ids.map((id) => apps[id].prints(/ready/)))

  const linesOf = (/** @type {typeof apps.a} */ app, /** @type {string} */ word) =>
    app
      .output()
      .split('\n')
      .slice(0, -1)
      .filter((line) => line.startsWith(word))
  /** @param {typeof apps.a} app @param {string} word */
  const nextLine = (app, word, before = linesOf(app, word).length, timeoutMs = 120_000) =>
    until(() => linesOf(app, word)[before], { what: `"${word}" from an instance`, timeoutMs })
  /** @returns {Promise<string[][]>} */
  const logs = async (app = apps.a) => {
    const line = nextLine(app, 'logs')
    app.child.stdin.write('\n')
    return JSON.parse((await line).slice('logs'.length))
  }
  /** Waits until the current second's tick and its jobs have run. */
  const catchUp = (app = apps.a) => {
    const second = Math.floor(Date.now() / 1000)
    const isDone = async () => (await logs(app)).slice(2).every((done) => Number(done.at(-1)) >= second)
    return until(isDone, { what: 'the current tick and its jobs', timeoutMs: 120_000, intervalMs: 200 })
  }
  /** Returns the next instance that starts a job. */
  const busy = () => {
    const before = ids.map((id) => linesOf(apps[id], 'started').length)
    return until(() => ids.find((id, at) => linesOf(apps[id], 'started').length !== before[at]), { what: 'a job', timeoutMs: 120_000 })
  }

  await catchUp()
  for (let round = 0; round < 2; round++) {
    const killed = await busy()
    apps[killed].child.kill('SIGKILL')
    await apps[killed].exited
    await (apps[killed] = start(killed)).prints(/ready/)
    await catchUp()
    const frozen = await busy()
    apps[frozen].child.kill('SIGSTOP')
    // The jobs finish only if the other instances take over the frozen instance's job.
    await catchUp(apps[frozen === 'a' ? 'b' : 'a'])
    await sleep(round * TTL_MS)
    apps[frozen].child.kill('SIGCONT')
  }
  await disruptStore?.()
  for (const id of ids) {
    await catchUp()
    apps[id].child.kill('SIGTERM')
    assert.equal(await apps[id].exited, 0, apps[id].output())
    await (apps[id] = start(id, 'new')).prints(/ready/)
  }
  await until(async () => (await logs())[1]?.at(-1) === 'new', { what: 'a tick on the new version', timeoutMs: 120_000, intervalMs: 200 })
  await catchUp()

  const [ticks = [], , ...done] = await logs()
  assert.deepEqual(
    ticks,
    ticks.map((_, at) => String(Number(ticks[0]) + at)),
  )
  for (const ofGroup of done) assert.deepEqual(ofGroup, ticks.slice(0, ofGroup.length))
  for (const app of site.apps) assert.equal(app.output().match(/^.*Warning: queue.*$|^.*\n\s+at .*$/m)?.[0], undefined)
  return ticks.length
}
