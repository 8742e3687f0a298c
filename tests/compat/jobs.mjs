// @ts-check
/** Checks queues and schedules under faults through `connect`, on three etcd members and on `balsad`. */
import { connect } from '../../packages/balsa/dist/index.js'
import { survivesFaults } from '../process/job-faults.mjs'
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
  await checks.check('on etcd, once keys, groups, dead letters, retry and cancel work', () => features(etcd))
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
  } finally {
    await store.close()
  }
}
