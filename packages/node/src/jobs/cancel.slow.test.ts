/** `cancel` beside moving tokens, outages and full disks. interruptions.slow.test.ts interrupts it in a queue that is at rest. */
import type { Job, Transaction } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import type { AppInstance } from '@balsa/sim/internal'
import { describe, expect, it } from 'vitest'
import { Deployment, interceptTransactions } from './instances.test-support.js'
import { DAY_MS, nextRun, QUIET } from './queue.test-support.js'

const GROUP = { group: 'ann' }
const has = (request: Transaction, type: string): boolean => JSON.stringify(request, ['success', 'failure', 'type']).includes(`"${type}"`)

function setUp() {
  const site = new Deployment(undefined, 1, { durableState: true, mibBytes: 64 * 1024, storage: { segmentBytes: 16_384 } })
  const [worker, caller] = [site.start(), site.start()]
  return { site, worker, caller, queue: worker.store.queue('q', { backoffMs: DAY_MS }) }
}

/** Calls `move` between the reads of a `cancel` and its first write, and kills the caller as soon as the job is gone. */
async function cancelBeside(site: Deployment, caller: AppInstance, id: string, move: () => unknown): Promise<void> {
  let moving: Promise<unknown> | undefined
  interceptTransactions(caller, async (send, request) => {
    if (has(request, 'delete')) await (moving ??= Promise.all([move(), caller.sleep(200)]))
    const result = await send()
    if ((await caller.store.get(`_jobs/1/q/job/${id}`)) !== null) return result
    caller.kill()
    return new Promise(() => undefined)
  })
  void caller.store.queue('q').cancel(id)
  await site.until(() => !caller.alive)
}

describe('a token that moves during cancel', () => {
  it('does not hold back the group if the job has just been postponed', async () => {
    const { site, caller, queue } = setUp()
    const { id } = await site.done(queue.add('fails', GROUP))
    await site.done(queue.add('receipt', GROUP))
    const started: unknown[] = []
    const handler = ({ data }: Job<unknown>) => started.push(data) === 1 && Promise.reject(new Error('later'))
    await cancelBeside(site, caller, id, () => queue.work(handler, QUIET))
    await site.pass(200)
    expect(started).toEqual(['fails', 'receipt'])
  })

  it.each([{}, GROUP])('aborts a run that has just begun, with %j', async (options) => {
    const { site, caller, queue } = setUp()
    const { id } = await site.done(queue.add('runs', options))
    const runs: Job<unknown>[] = []
    await cancelBeside(site, caller, id, async () => runs.push(await nextRun(queue)))
    await site.pass(5000)
    expect(runs.map(({ signal }) => signal.reason)).toMatchObject([{ code: 'ABORTED' }])
  })

  it.each([
    { what: 'the last job of a busy group', fails: false, clockErrorMs: 0, maxTries: 1 },
    { what: 'a job that is retried without a pause', fails: true, clockErrorMs: 0, maxTries: 1 },
    { what: 'such a job, by a clock that is a minute behind', fails: true, clockErrorMs: -60_000, maxTries: 9 },
  ])('does not keep a slow caller from cancelling $what', async ({ fails, clockErrorMs, maxTries }) => {
    const { site, worker } = setUp()
    const queue = worker.store.queue('q', { attempts: Infinity, backoffMs: 0 })
    const added = await site.done(Promise.all(Array.from({ length: fails ? 1 : 300 }, (_, n) => queue.add(n, GROUP))))
    const id = added.at(-1)?.id ?? ''
    queue.work(() => worker.sleep(5).then(() => fails && Promise.reject(new Error('again'))), QUIET)
    await site.pass(100)
    const caller = site.start(clockErrorMs)
    let tries = 0
    interceptTransactions(caller, (send, request) => {
      if (has(request, 'delete') && JSON.stringify(request).includes(`dead/${id}`)) tries++
      return caller.sleep(50).then(send)
    })
    expect(await site.done(caller.store.queue('q').cancel(id))).toBe(true)
    expect(tries).toBeLessThanOrEqual(maxTries)
    expect(await site.done(queue.get(id))).toBeNull()
  })

  it('is dropped when all jobs of its group are cancelled at once', async () => {
    const { site, queue } = setUp()
    const added = await site.done(Promise.all(Array.from({ length: 200 }, (_, n) => queue.add(n, { ...GROUP, delayMs: DAY_MS }))))
    expect(new Set(await site.done(Promise.all(added.map(({ id }) => queue.cancel(id)))))).toEqual(new Set([true]))
    expect(await site.read('_jobs/')).toEqual({})
  })
})

it("an interrupted cancel leaves a group with its next job's priority", async () => {
  const { site, caller, queue } = setUp()
  const { id } = await site.done(queue.add('cancelled', { ...GROUP, priority: 9 }))
  await site.done(Promise.all([queue.add('usual'), queue.add('urgent', { ...GROUP, priority: -1 })]))
  await cancelBeside(site, caller, id, () => undefined)
  expect((await site.done(nextRun(queue))).data).toBe('urgent')
})

it('a new session aborts a job that was cancelled while its worker had no watch, and leaves the others running', async () => {
  const { site, worker, caller, queue } = setUp()
  const { store } = worker
  const { id } = await site.done(queue.add('cancelled'))
  await site.done(queue.add('kept'))
  const watch = store.watch.bind(store)
  const next = async () => {
    await worker.sleep(1000)
    Object.assign(store, { watch })
    throw new BalsaError('UNAVAILABLE', 'the watch has failed')
  }
  Object.assign(store, { watch: () => ({ [Symbol.asyncIterator]: () => ({ next }) }) })
  const signals: AbortSignal[] = []
  queue.work(({ signal }) => worker.sleep(DAY_MS * signals.push(signal), signal), { ...QUIET, concurrency: 2 })
  await site.until(() => signals.length === 2)
  await site.done(caller.store.queue('q').cancel(id))
  for (const ms of [1500, 20_000]) {
    await site.pass(ms)
    expect(signals.map(({ reason }) => reason)).toMatchObject([{ code: 'ABORTED' }, undefined])
  }
})

it('a run is not aborted because its own commit has deleted the job', async () => {
  const { site, worker, queue } = setUp()
  await site.done(queue.add(1))
  // The worker's read of the job begins before the commit, and takes effect after it.
  const signals: AbortSignal[] = []
  queue.work(async (job) => {
    interceptTransactions(worker, (send, request) => (has(request, 'delete') ? send() : worker.sleep(2000).then(send)))
    await worker.sleep(6000)
    await job.commit([])
    await worker.sleep(12_000)
    signals.push(job.signal)
  })
  await site.until(() => signals.length > 0)
  expect(signals[0]?.aborted).toBe(false)
})

describe('cancel on a full disk', () => {
  /** Fills the disk, except for the member's reserve. */
  async function fill(site: Deployment): Promise<void> {
    const { disk } = site.world.member(1)
    const filler = site.start()
    disk.capacityBytes = disk.fileBytes + 8 * 2 ** 20
    await site.pass(3000)
    disk.capacityBytes = disk.fileBytes
    const put = () =>
      filler.store.put('ballast', new Uint8Array(4096)).then(
        () => null,
        (error: unknown) => error,
      )
    let refusal: unknown = null
    while (refusal === null) refusal = await site.done(put())
    expect(refusal).toMatchObject({ cause: { code: 'NO_SPACE' } })
  }

  /** Like a request handler, the caller gives up after a second. */
  function cancel(site: Deployment, caller: AppInstance, id: string): Promise<boolean> {
    const abort = new AbortController()
    void caller.sleep(1000).then(() => abort.abort())
    return site.done(caller.store.queue('q').cancel(id, { signal: abort.signal }))
  }

  it('aborts a running job', async () => {
    const { site, worker, queue } = setUp()
    const { id } = await site.done(queue.add(1))
    const { signal } = await site.done(nextRun(queue))
    await fill(site)
    expect(await cancel(site, worker, id)).toBe(true)
    await site.pass(5000)
    expect(signal.reason).toMatchObject({ code: 'ABORTED' })
  })

  it("leaves no token of a group's only job", async () => {
    const { site, worker, queue } = setUp()
    const { id } = await site.done(queue.add(1, { ...GROUP, delayMs: DAY_MS }))
    await fill(site)
    expect(await cancel(site, worker, id)).toBe(true)
    expect(await site.read('_jobs/')).toEqual({})
  })

  it('wakes the group, and a worker that starts now runs its next job', async () => {
    const { site, worker, queue } = setUp()
    const { id } = await site.done(queue.add('reminder', { ...GROUP, delayMs: DAY_MS }))
    await site.done(queue.add('receipt', GROUP))
    await fill(site)
    expect(await cancel(site, worker, id)).toBe(true)
    expect((await site.done(nextRun(queue))).data).toBe('receipt')
  })
})
