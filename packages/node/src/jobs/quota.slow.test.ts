import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Job } from '@balsa/kv'
import { freePorts } from 'test-ports'
import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../connect.js'
import type { ManagedStore } from '../embedded/managed-store.js'
import { openStore } from '../open-store.js'

const LONG_WAIT = { timeout: 60_000 }

async function openSmall(more: { clientAddress?: string } = {}): Promise<ManagedStore> {
  const dataDir = await mkdtemp(join(tmpdir(), 'balsa-jobs-'))
  const store = await openStore({
    dataDir,
    ...more,
    quotaBackendBytes: 1024 * 1024,
    logger: { debug() {}, info() {}, warn() {}, error() {} },
  })
  onTestFinished(async () => {
    await store.close()
    await rm(dataDir, { recursive: true })
  })
  return store
}

it.each(['before', 'after'])('workers drain a queue while the store is over its quota, if they start %s it fills up', async (start) => {
  const store = await openSmall()
  const queue = store.queue<number>('q', { backoffMs: 50 })
  const done: number[] = []
  let open = (): void => undefined
  const isFull = new Promise<void>((resolve) => (open = resolve))
  const handler = async (job: Job<number>): Promise<void> => {
    await isFull
    if (job.data < 2 && job.attempt === 1) throw new Error('not yet')
    if (job.data % 3 === 0) await job.commit([{ type: 'delete', key: `input/${job.data}` }])
    done.push(job.data)
  }
  const work = (): unknown => queue.work(handler, { concurrency: 4, onError: () => undefined })
  const numbers = Array.from({ length: 40 }, (_, n) => n)
  await Promise.all(numbers.map((n) => queue.add(n, n % 2 === 0 ? { coalesce: String(n) } : { group: 'odd' })))
  if (start === 'before') {
    work()
    work()
    await expect.poll(() => queue.counts(), LONG_WAIT).toMatchObject({ workers: 2, running: 8 })
  }
  let ballast = 0
  const fill = (): Promise<unknown> => store.put(`ballast/${ballast++}`, new Uint8Array(512 * 1024)).catch((error: unknown) => error)
  await expect.poll(fill, LONG_WAIT).toMatchObject({ code: 'NO_SPACE' })
  await expect(queue.add(99)).rejects.toMatchObject({ code: 'NO_SPACE' })
  if (start === 'after') for (let worker = 0; worker < 2; worker++) work()
  await expect.poll(() => queue.counts(), LONG_WAIT).toMatchObject({ workers: 2, running: 8 })
  open()
  await expect.poll(() => queue.counts(), LONG_WAIT).toMatchObject({ waiting: 0, running: 0, dead: 0 })
  expect(await fill()).toMatchObject({ code: 'NO_SPACE' })
  await expect.poll(() => done.toSorted((a, b) => a - b), LONG_WAIT).toEqual(numbers)
  expect(done.filter((n) => n % 2 === 1)).toEqual(numbers.filter((n) => n % 2 === 1))
})

it('a job that has used its attempts does not run again while the store is too full for its dead letter', async () => {
  const store = await openSmall()
  const queue = store.queue('q', { attempts: 1 })
  await queue.add(1)
  let [ballast, runs, refusals] = [0, 0, 0]
  const fill = (): Promise<unknown> => store.put(`ballast/${ballast++}`, new Uint8Array(512 * 1024)).catch((error: unknown) => error)
  await expect.poll(fill, LONG_WAIT).toMatchObject({ code: 'NO_SPACE' })
  queue.work(() => Promise.reject(new Error(`run ${++runs}`)), {
    onError: (_, id) => {
      if (id === null && runs > 0) ++refusals
    },
  })
  await expect.poll(() => refusals, LONG_WAIT).toBeGreaterThan(2)
  await store.delete({ prefix: 'ballast/' })
  await expect.poll(() => queue.counts(), LONG_WAIT).toMatchObject({ dead: 1 })
  expect(runs).toBe(1)
})

it('two workers that start on a full store run each job once, and record its failures', async () => {
  const store = await openSmall()
  const queue = store.queue<number>('q', { backoffMs: 3_600_000 })
  const numbers = Array.from({ length: 20 }, (_, n) => n)
  const [failing] = await Promise.all(numbers.map((n) => queue.add(n)))
  let ballast = 0
  const fill = (): Promise<unknown> => store.put(`ballast/${ballast++}`, new Uint8Array(512 * 1024)).catch((error: unknown) => error)
  await expect.poll(fill, LONG_WAIT).toMatchObject({ code: 'NO_SPACE' })
  const runs: number[] = []
  const handler = ({ data }: Job<number>): unknown => runs.push(data) && data === 0 && Promise.reject(new Error('no'))
  for (let worker = 0; worker < 2; worker++) queue.work(handler, { concurrency: 4, onError: () => undefined })
  await expect.poll(() => queue.counts(), LONG_WAIT).toMatchObject({ waiting: 1, running: 0, workers: 2 })
  expect(runs.toSorted((a, b) => a - b)).toEqual(numbers)
  expect(await queue.get(failing?.id ?? '')).toMatchObject({ state: 'waiting', failures: 1 })
  await expect(queue.add(99)).rejects.toMatchObject({ code: 'NO_SPACE' })
})

it("a worker drains a full store through etcd's API, which cannot mark its claims", async () => {
  const clientAddress = `127.0.0.1:${(await freePorts(1)).join()}`
  const store = await openSmall({ clientAddress })
  await Promise.all([1, 2, 3].map((n) => store.queue('q').add(n)))
  let ballast = 0
  const fill = (): Promise<unknown> => store.put(`ballast/${ballast++}`, new Uint8Array(512 * 1024)).catch((error: unknown) => error)
  await expect.poll(fill, LONG_WAIT).toMatchObject({ code: 'NO_SPACE' })
  await using client = await connect({ endpoints: [clientAddress], protocol: 'etcd' })
  const done: number[] = []
  client.queue<number>('q').work(({ data }) => void done.push(data))
  await expect.poll(() => done.toSorted((a, b) => a - b), LONG_WAIT).toEqual([1, 2, 3])
})
