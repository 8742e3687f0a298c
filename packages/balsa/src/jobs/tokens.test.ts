/** A worker may claim a group's token while the run that requeued it is still dropping it, or giving it another priority. */
import { expect, it } from 'vitest'
import { Deployment } from './instances.test-support.js'

const JOBS = 30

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
