/** Only one worker holds the token that lets a job run. */
import type { Transaction } from '@balsa/kv'
import { expect, it } from 'vitest'
import { Deployment } from './instances.test-support.js'
import { QUIET } from './queue.test-support.js'

const JOBS = 30

// The worker claims the token while the run that requeued it is still dropping it, or giving it another priority.
it.each([
  ['is the last of its group', () => []],
  ['adds a successor with another priority', (n: number) => (n < JOBS ? [n + JOBS] : [])],
])('a group keeps one token when a job that commits %s', async (_, successorsOf) => {
  const deployment = new Deployment()
  const instance = deployment.start()
  const { store } = instance
  const queue = store.queue<number>('q')
  const started: number[] = []
  queue.work(
    async (job) => {
      started.push(job.data)
      await instance.sleep(job.data % 7)
      await job.commit(successorsOf(job.data).map((n) => queue.adding(n, { group: job.group ?? '', priority: 1 })))
    },
    { concurrency: 2 * JOBS },
  )
  const added = Array.from({ length: JOBS }, (_unused, n) => n)
  await deployment.done(Promise.all(added.map((n) => queue.add(n, { group: `g${n}` }))))
  await deployment.pass(2000)

  expect(started.sort((a, b) => a - b)).toEqual([...added, ...added.flatMap(successorsOf)])
  const { revision: last } = await deployment.done(store.put('end', ''))
  for (let revision = 1; revision <= last; revision++) {
    const { entries } = await deployment.done(store.range({ prefix: '_jobs/1/q/' }, { revision, keysOnly: true }))
    const paths = entries.map((entry) => entry.keyText().split('/').slice(3))
    const namesIn = (...folders: string[]) => paths.flatMap((path) => (folders.includes(path[0] ?? '') ? path.slice(-1) : [])).sort()
    // An addition creates a token unless the group has a `line/` key, so a token without that key soon has a rival.
    expect(namesIn('todo', 'working'), `at revision ${revision}`).toEqual(namesIn('line'))
  }
})

it.each([
  { limit: 1, losesLease: true, runner: 'other' },
  { limit: Infinity, losesLease: true, runner: 'other' },
  { limit: 1, losesLease: false, runner: 'slow' },
  { limit: Infinity, losesLease: false, runner: 'slow' },
])('a late response to a claim starts the job only if the lease has lasted: %o', async ({ limit, losesLease, runner }) => {
  const deployment = new Deployment()
  const instances = { slow: deployment.start(), other: deployment.start() }
  const { slow, other } = instances
  const started: string[] = []
  const work = (name: keyof typeof instances) =>
    instances[name].store.queue('q', { limit }).work(() => instances[name].sleep(60_000 * started.push(name)), QUIET)
  // Delay the responses to the claim and to the job's read, so that the worker has time to register again.
  const transaction = slow.store.transaction.bind(slow.store)
  Object.assign(slow.store, {
    async transaction(request: Transaction) {
      const result = await transaction(request)
      if (/q\/(working|job)\//.test(JSON.stringify(request, ['success', 'key']))) await slow.sleep(5000)
      return result
    },
  })
  await deployment.done(other.store.queue('q').add(1))
  work('slow')
  await deployment.pass(500)
  const { entries } = await deployment.done(other.store.range({ prefix: '_jobs/1/q/worker/' }))
  if (losesLease) await deployment.done(other.store.revokeLease(entries[0]?.lease ?? 0n))
  work('other')
  await deployment.pass(20_000)
  expect(started).toEqual([runner])
})
