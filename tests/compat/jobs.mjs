// @ts-check
/** Checks queues and schedules under faults through `connect`, on three etcd members and on `balsad`. */
import { connect } from '../../packages/balsa/dist/index.js'
import { survivesFaults } from '../process/job-faults.mjs'
import { survivesInterruptedCancel } from '../support/interrupted-cancel.mjs'
import { until } from '../support/local-cluster.mjs'
import { HOST, pickPorts } from '../support/ports.mjs'
import { equal } from './checks.mjs'
import { startEtcd } from './etcd-server.mjs'

export { prepare } from './etcd-server.mjs'

/**
 * @param {{
 *   cluster: import('../support/local-cluster.mjs').LocalCluster, checks: import('./checks.mjs').Checks, directory: string
 * }} context
 */
export async function run({ cluster, checks, directory }) {
  /** @param {string} name @param {object} options @param {() => Promise<unknown>} disruptStore */
  const check = (name, options, disruptStore) =>
    checks.check(`on ${name}, no tick or job is skipped or repeated through kills, freezes, a deploy and the loss of members`, async () => {
      /** @type {Function[]} */
      const cleanups = []
      try {
        const ticks = await survivesFaults({ after: (cleanup) => void cleanups.push(cleanup ?? Boolean) }, () => options, disruptStore)
        process.stdout.write(`        ${ticks} ticks\n`)
      } finally {
        for (const cleanup of cleanups) await cleanup()
      }
    })

  const members = await Promise.all(['e1', 'e2', 'e3'].map(async (name) => ({ name, ...(await pickPorts()) })))
  const start = () => members.map((member) => startEtcd(directory, member, { cluster: members }))
  let servers = start()
  const killAll = () => Promise.all(servers.map((server) => server.end('SIGKILL')))
  const etcd = members.map(({ client }) => `${HOST}:${client}`)
  await check('etcd', { protocol: 'etcd', endpoints: etcd }, async () => {
    await killAll()
    servers = start()
  })
  await checks.check('on etcd, once keys, groups, dead letters, retry, cancel, replace, priorities and conditions work', () =>
    features(etcd),
  )
  await checks.check('on etcd, a schedule resumes beside a dead instance that still has its lease', () => resumes(etcd))
  await killAll()

  await check('balsad', { endpoints: cluster.endpoints }, async () => {
    await Promise.all(cluster.members.slice(0, 1).map((member) => cluster.kill(member)))
  })
}

/** @param {string[]} endpoints */
async function features(endpoints) {
  const store = await connect({ protocol: 'etcd', endpoints })
  try {
    const queue = store.namespace('features/').queue('q', { attempts: 2, backoffMs: 10 })
    const numbers = Array.from({ length: 300 }, (_, n) => n)
    await Promise.all(numbers.map((n) => queue.add(n, n % 2 === 0 ? {} : { group: 'odd' })))
    const [bad, again] = await Promise.all([1, 2].map(() => queue.add('bad', { once: 'a', coalesce: 'b' })))
    equal(again, { id: bad?.id, added: false })
    equal(await queue.cancel((await queue.add('later', { delayMs: 60_000 })).id), true)
    /** @type {unknown[]} */
    const runs = []
    const handler = (/** @type {{ data: unknown }} */ { data }) => {
      runs.push(data)
      if (data === 'bad') throw new Error('bad')
    }
    queue.work(handler, { concurrency: 64, onError: () => {} })
    const isDrained = () => queue.counts().then(({ waiting, running, dead }) => waiting + running === 0 && dead === 1)
    await until(isDrained, { what: 'the jobs' })
    equal(await queue.retry(bad?.id ?? ''), true)
    await until(isDrained, { what: 'the retry' })
    equal([runs.length, runs.filter((n) => Number(n) % 2 === 1)], [304, numbers.filter((n) => n % 2 === 1)])
    await keyedJobs(store)
    await survivesInterruptedCancel(store, store)
  } finally {
    await store.close()
  }
}

/** @param {import('balsa').Store} store */
async function keyedJobs(store) {
  const queue = store.queue('keyed', { backoffMs: 10 })
  for (const key of [{ once: 'a' }, { coalesce: 'a' }]) {
    await queue.add('cancelled', key)
    equal(await queue.cancel(key), true)
    equal((await queue.add('replaced', { ...key, delayMs: 3_600_000 })).added, true)
    await queue.add(key, { ...key, replace: true, priority: 'once' in key ? 1 : -1 })
    equal((await queue.get(key))?.data, key)
  }
  /** @type {unknown[]} */
  const seen = []
  for await (const { data } of queue.list('waiting')) seen.push(data)
  equal(seen.splice(0), [{ coalesce: 'a' }, { once: 'a' }])
  queue.work((job) => job.commit([], { compare: [{ key: 'absent', version: 2 - job.attempt }] }), {
    onError: (error) => void seen.push(/** @type {{ code?: string }} */ (error).code),
    onComplete: () => seen.push('complete'),
  })
  await until(() => seen.length >= 4, { what: 'the keyed jobs' })
  equal(seen.map(String).sort(), ['COMPARE_FAILED', 'COMPARE_FAILED', 'complete', 'complete'])
}

/** @param {string[]} endpoints */
async function resumes(endpoints) {
  const store = await connect({ protocol: 'etcd', endpoints })
  try {
    const pattern = '* * * * * *'
    await store.put('_jobs/1/cron:resumed/schedule/dead', JSON.stringify({ pattern, timeZone: 'UTC', clockMs: Date.now() }))
    let ticks = 0
    store.cron('resumed', pattern, () => ++ticks)
    await until(() => ticks >= 3, { what: 'three ticks' })
  } finally {
    await store.close()
  }
}
