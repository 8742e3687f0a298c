/** Follows docs/moving.md under load: to Balsa, back to Redis, and to Balsa again. Then finds every session, job and count. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { startValkey } from '../../../bench/load/valkey.ts'
import { until } from '../../support/local-cluster.mjs'
import { Project, request } from '../apps/project.mjs'
import { EARLIER_RELEASE, Instances } from './moving-instances.mjs'
import { HOUR_MS, Load } from './moving-load.mjs'

const BACKLOG = 200

/** Each deploy has its setting, the script that the guide runs after it, and the number of instances that it reaches, if not all. */
const WAYS = {
  'a false start': [
    ['redis', null, 1],
    [EARLIER_RELEASE, null, 1],
  ],
  there: [['redis'], ['redis,balsa', 'copy.mjs'], ['balsa,redis', 'collect.mjs'], ['balsa']],
  back: [['balsa,redis', 'copy.mjs'], ['redis,balsa', 'collect.mjs'], ['redis']],
  'there again': [
    ['redis,balsa', 'copy.mjs'],
    ['balsa,redis', null, 1],
    ['redis,balsa', 'collect.mjs', 1],
    ['balsa,redis', 'collect.mjs'],
    ['balsa'],
  ],
}

/** Adds a job that has failed once, so that its due time is not the time of its addition plus its delay. */
async function addRetriedJob({ Worker }, bull, connection, load) {
  const job = await bull.add('welcome', { id: 'retried' }, { attempts: 2, backoff: HOUR_MS, timestamp: Date.now() - HOUR_MS / 2 })
  const earliestMs = Date.now() + HOUR_MS
  const worker = new Worker('mail', () => Promise.reject(new Error('not now')), { connection })
  await until(() => job.isDelayed(), { what: 'the retry' })
  await worker.close()
  load.laterJobs.set('retried', [earliestMs, Date.now() + HOUR_MS])
}

/** Adds more jobs than the workers finish at once, so that `collect.mjs` meets waiting ones. */
function addBacklog(bull, load) {
  const ids = Array.from({ length: BACKLOG }, (_, at) => `backlog${load.dueJobs.length}-${at}`)
  load.dueJobs.push(...ids)
  return bull.addBulk(ids.map((id, at) => ({ name: 'welcome', data: { id }, opts: { priority: at % 3 } })))
}

async function takeStep({ instances, load, bull }, [stores, script, count]) {
  await instances.deploy(stores, () => load.leaveTraces(), count)
  if (script === 'copy.mjs') assert.match(await instances.script(script), /^copied [1-9]\d* sessions$/)
  if (script === 'collect.mjs') {
    if (stores === 'balsa,redis') await addBacklog(bull, load)
    await until(async () => (await instances.script(script)).startsWith('0 jobs left'), { what: 'an empty queue', timeoutMs: 120_000 })
  }
  await load.checkAll()
}

async function ranEachJobOnce(project, load) {
  const sent = () => readFileSync(join(project.cwd, 'sent.txt'), 'utf8').trimEnd().split('\n')
  await until(() => sent().length >= load.dueJobs.length, { what: 'the last jobs' })
  assert.deepEqual(sent().sort(), load.dueJobs.map((id) => `welcome ${id}`).sort())
}

async function keepsLaterJobs(store, load) {
  const found = []
  for await (const { data, atMs } of store.queue('mail').list('waiting')) {
    const [earliestMs, latestMs] = load.laterJobs.get(data.data.id) ?? []
    // The way back computes a delay from a due time, which rounds it by the time that one call takes.
    assert.ok(atMs >= earliestMs && atMs <= latestMs + 10_000, `${data.data.id} is due ${atMs - earliestMs} ms after its time`)
    found.push(`${data.name} ${data.data.id}`)
  }
  assert.deepEqual(found.sort(), [...load.laterJobs.keys()].map((id) => `welcome ${id}`).sort())
}

async function keepsExpiries(store, load) {
  const sessions = store.namespace('sessions/').json()
  const { entries } = await sessions.page({ prefix: '' }, { limit: load.sessions.length })
  assert.equal(entries.filter(([, { user }]) => user).length, load.sessions.filter(({ expected }) => expected[0]).length)
  for (const [id] of entries) {
    const { remainingMs } = await sessions.getWithTtl(id)
    assert.ok(remainingMs > 23 * HOUR_MS && remainingMs < 25 * HOUR_MS, `a session of one day has ${remainingMs} ms left`)
  }
}

async function failsAlone(instances) {
  const [alone, ...others] = instances.all
  for (const instance of others) await instances.stop(instance)
  const startMs = performance.now()
  assert.equal((await request(alone.port, '/me')).status, 500)
  process.stdout.write(`  the 500 came after ${Math.round(performance.now() - startMs)} ms\n`)
}

async function checkTheEnd(project, { instances, load }, store) {
  const loggedOut = load.sessions.filter(({ expected }) => !expected[0]).length
  await project.check(`without Valkey, ${load.sessions.length - loggedOut} users are logged in and ${loggedOut} logged out`, async () => {
    await load.checkAll()
    await keepsExpiries(store, load)
  })
  await project.check(`each of ${load.dueJobs.length} jobs has run once`, () => ranEachJobOnce(project, load))
  await project.check(`each of ${load.laterJobs.size} delayed jobs waits in Balsa for its time`, () => keepsLaterJobs(store, load))
  await project.check(`the counter has all ${load.views} views`, async () =>
    assert.equal(await store.json().get('counters/views'), load.views),
  )
  await project.check('the scripts refuse to run while only one store is in use', async () => {
    for (const script of ['copy.mjs', 'collect.mjs']) await assert.rejects(instances.script(script), /STORES must name both stores/)
  })
  await project.check('with two of three instances down, the third answers 500', () => failsAlone(instances))
}

/** Works in a folder of the project that `setup` describes, and uses that project's packages. */
export async function moving(setup) {
  const project = new Project({ ...setup, name: `${setup.name}/moving` })
  // The manual's application is CommonJS, and later releases cannot be required.
  await project.install('--legacy-peer-deps', 'connect-redis@10.0.0')
  const library = createRequire(join(project.cwd, 'package.json'))
  // A server of its own, because the last checks run without it.
  const valkey = await startValkey(setup.directory, false)
  const connection = { url: `redis://${valkey.endpoint}` }
  const bull = new (library('bullmq').Queue)('mail', { connection }).on('error', () => undefined)
  const instances = new Instances(project, connection.url)
  const load = new Load(instances)
  let store
  try {
    await addRetriedJob(library('bullmq'), bull, connection, load)
    await instances.start()
    for (let count = 0; count < 10; count++) await load.leaveTraces()
    load.start()
    for (const [way, steps] of Object.entries(WAYS))
      for (const step of steps) {
        await takeStep({ instances, load, bull }, step)
        await project.check(`${way}: ${step[0]}${step[2] ? ' on one instance' : ''}, after ${load.requests} correct responses`, () =>
          load.throwIfFailed(),
        )
      }
    await load.stop()
    await bull.close()
    await valkey.close()
    store = await instances.connect(library('balsa'))
    await checkTheEnd(project, { instances, load }, store)
  } catch (error) {
    throw instances.explain(error)
  } finally {
    await load.stop()
    await Promise.all([store?.close(), bull.close()])
    await instances.kill()
    await valkey.close()
  }
}
