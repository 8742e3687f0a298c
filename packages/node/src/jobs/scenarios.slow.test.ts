/** Tests queues and schedules under production conditions: several instances, faults and deploys. */
import type { Job, Operation } from '@balsa/kv'
import type { BalsaError } from '@balsa/raft'
import type { AppInstance } from '@balsa/sim/internal'
import { describe, expect, it, vi } from 'vitest'
import { Deployment } from './instances.test-support.js'

const append = (key: string, value: unknown): Operation => ({ type: 'append', key, value: `${String(value)} ` })
const FAST = { ttlMs: 2000 }

describe('a blocked event loop', () => {
  const block = async (hasRival: boolean) => {
    const site = new Deployment()
    const outcomes: string[] = []
    const work = (instance: AppInstance, name: string, blocks: boolean): unknown =>
      instance.store.queue('q').work(async (job) => {
        if (blocks) instance.freeze(10_000)
        await instance.sleep(1)
        const outcome = await job.commit([append('log', name)]).then(
          () => 'committed',
          (error: BalsaError) => error.code,
        )
        outcomes.push(`${name} ${outcome}`)
      }, FAST)
    const first = site.start()
    work(first, 'first', true)
    await site.done(first.store.queue('q').add(1, { deadlineMs: 10_000 }))
    await site.until(() => first.paused)
    if (hasRival) work(site.start(), 'second', false)
    await site.pass(20_000)
    return { outcomes, log: await site.read('log') }
  }

  it('a worker with a blocked event loop cannot commit its job if another worker has recovered the job', async () => {
    expect(await block(true)).toEqual({ outcomes: ['second committed', 'first FENCED'], log: { '': 'second ' } })
  })

  it('a worker with a blocked event loop still commits its job if no other worker has recovered the job', async () => {
    expect(await block(false)).toEqual({ outcomes: ['first committed'], log: { '': 'first ' } })
  })
})

it('runs a job if and only if its transaction committed, when the leader and then all members crash', async () => {
  const site = new Deployment()
  const { world } = site
  const instance = site.start()
  const queue = instance.store.queue<number>('q')
  queue.work((job) => job.commit([append(`done/${job.data}`, 'x')]), { concurrency: 4, ...FAST })
  const outcomes = new Set<string>()
  let n = 0
  const produce = async (ms: number): Promise<void> => {
    for (const endMs = world.nowMs + ms; world.nowMs < endMs; await site.pass(100)) {
      void instance.store.transaction({ success: [append(`added/${++n}`, 'x'), queue.adding(n)] }).then(
        () => outcomes.add('ok'),
        (error: BalsaError) => outcomes.add(error.family),
      )
    }
  }
  await produce(3000)
  for (const member of world.members.filter(({ life }) => life?.core?.role === 'leader')) world.crash(member, 'test')
  await produce(4000)
  for (const member of world.members.filter(({ running }) => running)) world.crash(member, 'test')
  await produce(6000)
  await site.pass(60_000)
  for (const member of world.members) member.start()
  await site.pass(10_000)
  await produce(1000)
  await site.pass(10_000)
  const added = await site.read('added/')
  expect(outcomes.size).toBeGreaterThan(1)
  expect(added).toHaveProperty(String(n))
  expect(await site.read('done/')).toEqual(added)
})

describe('a deploy', () => {
  const startLong = async (site: Deployment) => {
    const runs: { readonly job: Job<number>; readonly atMs: number }[] = []
    const launch = () => {
      const instance = site.start()
      const queue = instance.store.queue<number>('q', { attempts: 1 })
      const worker = queue.work(
        (job) => {
          runs.push({ job, atMs: site.world.nowMs })
          return instance.sleep(job.data, job.signal)
        },
        { concurrency: 2, ttlMs: 5000 },
      )
      return { instance, queue, worker }
    }
    const first = launch()
    await site.pass(3000)
    await site.done(Promise.all([first.queue.add(2000), first.queue.add(3_600_000)]))
    await site.until(() => runs.length === 2)
    launch()
    return { ...first, runs, atMs: site.world.nowMs }
  }

  it('closing a worker waits for the grace period, then aborts and requeues its jobs without using an attempt', async () => {
    const site = new Deployment()
    const { worker, queue, runs, atMs } = await startLong(site)
    await site.done(worker.close({ graceMs: 3000 }))
    await site.until(() => runs.length === 3)
    expect(runs.map(({ job }) => [job.data, job.attempt, (job.signal.reason as BalsaError | undefined)?.code])).toEqual([
      [2000, 1, undefined],
      [3_600_000, 1, 'STOPPED'],
      [3_600_000, 1, undefined],
    ])
    expect((runs[2]?.atMs ?? 0) - atMs).toBeCloseTo(3000, -3)
    expect(await site.done(queue.get(runs[2]?.job.id ?? ''))).toMatchObject({ state: 'running', failures: 0, crashes: 0 })
  })

  it('closing the store requeues its running jobs', async () => {
    const site = new Deployment()
    const { instance, worker, runs, atMs } = await startLong(site)
    await site.done(instance.store.close())
    expect(await site.done(worker.stopped)).toBeNull()
    await site.until(() => runs.length === 4)
    expect(site.world.nowMs - atMs).toBeLessThan(2000)
  })

  it('recovers the jobs of a killed instance after one TTL and a second', async () => {
    const site = new Deployment()
    const { instance, runs, atMs } = await startLong(site)
    instance.kill()
    await site.until(() => runs.length === 4)
    expect(site.world.nowMs - atMs).toBeLessThan(5000 + 1000 + 500)
  })
})

it.each([false, true])(
  'a job that crashes its process has its last run alone and then becomes a dead letter, while the other jobs complete (embedded: %s)',
  async (isEmbedded) => {
    const site = new Deployment()
    const { world } = site
    const crashes: string[][] = []
    const membersUp: number[] = []
    const launch = (at: number): void => {
      const instance = site.start(0, isEmbedded ? { member: `m${at}` } : {})
      const running = new Set<string>()
      const handler = async (job: Job<string>): Promise<void> => {
        running.add(job.data)
        await instance.sleep(job.data === 'poison' ? 100 : 300)
        if (job.data !== 'poison') {
          await job.commit([append(`done/${job.data}`, 'x')]).finally(() => running.delete(job.data))
          return
        }
        crashes.push([...running])
        instance.kill()
        world.crash(world.member(at), 'test')
        membersUp.push(world.members.filter((member) => member.running).length)
        world.scheduler.after(1000, null, () => {
          world.member(at).start()
          launch(at)
        })
        await instance.sleep(1)
      }
      instance.store.queue<string>('q', { attempts: 1 }).work(handler, { concurrency: 8, ...FAST })
    }
    const queue = site.start().store.queue<string>('q')
    await site.pass(3000)
    const names = Array.from({ length: 20 }, (_, at) => `job${at}`)
    const [poison] = await site.done(Promise.all(['poison', ...names].map((name) => queue.add(name))))
    for (const at of [1, 2, 3]) launch(at)
    await site.pass(60_000)
    expect(crashes[0]?.length).toBeGreaterThan(1)
    expect(crashes.slice(2)).toEqual([['poison']])
    expect(membersUp).toEqual([2, 2, 2])
    expect(await site.read('done/')).toEqual(Object.fromEntries(names.map((name) => [name, 'x '])))
    expect(await site.done(queue.get(poison?.id ?? ''))).toMatchObject({ state: 'dead', crashes: 3, failures: 0 })
    expect(site.warnings).toEqual([expect.stringContaining('the worker died')])
  },
)

it("refuses an add with BullMQ's three arguments", async () => {
  const site = new Deployment(undefined, 1)
  const add = site.start().store.queue('q').add as (...given: unknown[]) => Promise<unknown>
  await site.done(add('cleanup', { delayMs: 1000 }))
  await expect(add('cleanup', {}, { delay: 1000 })).rejects.toMatchObject({ code: 'INVALID', hint: expect.stringContaining('name') })
})

it("a job's crashes are counted even if the previous job of its group was cancelled", async () => {
  const site = new Deployment(undefined, 1)
  const queue = site.start().store.queue<string>('q')
  const [first, poison] = await site.done(Promise.all(['first', 'poison'].map((name) => queue.add(name, { group: 'g' }))))
  const runs: string[] = []
  const launch = (): void => {
    const instance = site.start()
    instance.store.queue<string>('q', { backoffMs: 0 }).work(({ data, attempt }) => {
      if (data === 'first' && attempt === 1) throw new Error('once')
      runs.push(data)
      instance.kill()
      if (data === 'first') void queue.cancel(first?.id ?? '')
      launch()
      return instance.sleep(1)
    }, FAST)
  }
  launch()
  await site.pass(30_000)
  expect(runs).toEqual(['first', 'poison', 'poison', 'poison'])
  expect(await site.done(queue.get(poison?.id ?? ''))).toMatchObject({ state: 'dead', crashes: 3 })
})

it.each([
  { cancelled: 1, when: 'after', crashes: 1 },
  { cancelled: 0, when: 'before', crashes: 0 },
])(
  'a crash counts only against the job that ran (job $cancelled of the group is cancelled $when recovery)',
  async ({ cancelled, when, crashes }) => {
    const site = new Deployment(undefined, 1)
    const queue = site.start().store.queue<number>('q')
    const ids = (await site.done(Promise.all([0, 1].map((n) => queue.add(n, { group: 'g' }))))).map(({ id }) => id)
    const victim = site.start()
    victim.store.queue('q').work(() => {
      victim.kill()
      return victim.sleep(1)
    }, FAST)
    await site.until(() => !victim.alive)
    if (when === 'before') await site.done(queue.cancel(ids[cancelled] ?? ''))
    await site.pass(3 * FAST.ttlMs)
    const successor = site.start()
    successor.store.queue('q').work(() => successor.sleep(60_000), FAST)
    await site.pass(500)
    if (when === 'after') await site.done(queue.cancel(ids[cancelled] ?? ''))
    await site.pass(3000)
    expect(await site.done(queue.get(ids[1 - cancelled] ?? ''))).toMatchObject({ state: 'running', crashes })
  },
)

it("keeps running jobs and ticks after a worker's lease is revoked externally", async () => {
  const site = new Deployment(undefined, 1)
  const { store } = site.start()
  const done: unknown[] = []
  store.queue('q').work((job) => done.push(job.data), { ttlMs: 600_000 })
  store.cron('tick', '10 * * * * *', { ttlMs: 600_000 }, () => done.push('tick'))
  await site.pass(5000)
  const { entries } = await site.done(store.range({ prefix: '_jobs/' }))
  for (const lease of new Set(entries.map((entry) => entry.lease))) await site.done(store.revokeLease(lease))
  await site.done(store.queue('q').add('job'))
  await site.pass(10_000)
  expect(done).toEqual(['job', 'tick'])
})

it('runs a group one job at a time in commit order despite retries, without delaying other groups', async () => {
  const site = new Deployment()
  const started: string[] = []
  const running = new Set<string | null>()
  // The instances' clocks disagree, so the commit order cannot be derived from the job IDs.
  const instances = [site.start(0), site.start(-5000), site.start(5000)]
  const queues = instances.map((instance) => instance.store.queue<string>('q', { backoffMs: 500, attempts: Infinity }))
  await site.pass(3000)
  const names = (group: string, count: number): string[] => Array.from({ length: count }, (_, at) => `${group}${at}`)
  for (const [group, count] of [
    ['stuck', 2],
    ['long', 30],
    ['short', 2],
  ] as const)
    for (const [at, name] of names(group, count).entries()) await site.done(Promise.resolve(queues[at % 3]?.add(name, { group })))
  for (const [at, instance] of instances.entries()) {
    queues[at]?.work(async ({ data, group, attempt }) => {
      if (running.has(group)) started.push('overlap')
      running.add(group)
      await instance.sleep(50)
      running.delete(group)
      if (data === 'stuck0' || (data === 'long3' && attempt < 3)) throw new Error('not yet')
      started.push(data)
    })
  }
  await site.pass(40_000)
  expect(started.filter((name) => !name.startsWith('short'))).toEqual(names('long', 30))
  expect(started.indexOf('short1')).toBeLessThan(5)
})

it('enforces a concurrency limit across instances', async () => {
  const site = new Deployment()
  let [running, peak, done] = [0, 0, 0]
  const queues = [site.start(), site.start(), site.start()].map((instance) => {
    const queue = instance.store.queue('q', { limit: 5 })
    const handler = async (): Promise<void> => {
      peak = Math.max(peak, ++running)
      await instance.sleep(100 + (done % 7) * 20)
      running -= 1
      done += 1
    }
    queue.work(handler, { concurrency: 4 })
    return queue
  })
  await site.pass(3000)
  await site.done(Promise.all(Array.from({ length: 60 }, async (_, at) => queues[at % 3]?.add(at))))
  await site.until(() => done === 60)
  expect(peak).toBe(5)
})

it('aborts a handler before its lease can expire', async () => {
  const site = new Deployment(undefined, 1)
  const instance = site.start()
  const signals: AbortSignal[] = []
  instance.store.queue('q').work(({ signal }) => instance.sleep(60_000 * signals.push(signal), signal), FAST)
  await site.done(instance.store.queue('q').add(1))
  await site.until(() => signals.length === 1)
  site.world.crash(site.world.member(1), 'test')
  await site.pass(FAST.ttlMs)
  expect(signals[0]?.reason).toMatchObject({ code: 'LEASE_LOST' })
})

it("a worker still claims jobs after losing its own lease while recovering a dead worker's jobs", async () => {
  const site = new Deployment()
  const dead = site.start()
  dead.store.queue('q').work(() => dead.kill(), FAST)
  await site.done(site.start().store.queue('q').add('orphan', { deadlineMs: 10_000 }))
  await site.until(() => !dead.alive)
  await site.pass(2 * FAST.ttlMs)
  const instance = site.start()
  const queue = instance.store.queue<string>('q')
  await site.done(queue.add('waiting'))
  // Freeze the worker during the transaction after its registration, which requeues the dead worker's job.
  const transaction = instance.store.transaction.bind(instance.store)
  vi.spyOn(instance.store, 'transaction')
    .mockImplementationOnce(transaction)
    .mockImplementationOnce((...args) => {
      instance.freeze(FAST.ttlMs)
      return transaction(...args)
    })
  const states: Record<string, string | undefined> = {}
  queue.work(async (job) => void (states[job.data] = (await queue.get(job.id))?.state), FAST)
  await site.until(() => instance.paused)
  await site.pass(20_000)
  expect(states).toEqual({ waiting: 'running', orphan: 'running' })
})

it.each([{}, { member: 'a' }])('after one crash, a worker still uses all its slots (%j)', async (ports) => {
  const site = new Deployment(undefined, 1)
  let started = 0
  const launch = (): AppInstance => {
    const instance = site.start(0, ports)
    instance.store.queue('q').work(() => instance.sleep(3_600_000 + ++started), { concurrency: 21 })
    return instance
  }
  const first = launch()
  await site.done(Promise.all(Array.from({ length: 20 }, (_, n) => first.store.queue('q').add(n))))
  await site.until(() => started === 20)
  first.kill()
  await site.done(launch().store.queue('q').add('new'))
  await site.pass('member' in ports ? 2000 : 32_000)
  expect(started).toBe(41)
})

it('an embedded instance leaves the jobs of other members, and of its own other workers, alone', async () => {
  const site = new Deployment(undefined, 1)
  const signals: AbortSignal[] = []
  const first = site.start(0, { member: 'ba' })
  await site.done(first.store.queue('q').add(1))
  for (const instance of [first, first, site.start(0, { member: 'a' }), site.start(0, { member: '' })]) {
    instance.store.queue('q').work(({ signal }) => instance.sleep(60_000 * signals.push(signal)))
    await site.pass(2000)
  }
  expect(signals.map(({ aborted }) => aborted)).toEqual([false])
})

it('outages of the store count as no crash of the running jobs', async () => {
  const site = new Deployment(undefined, 1)
  const queue = site.start().store.queue('q')
  await site.done(Promise.all([1, 2, 3].map((n) => queue.add(n))))
  const instances = [site.start(), site.start(), site.start()]
  for (const instance of instances)
    instance.store.queue('q', { crashes: 1, attempts: 1 }).work(({ signal }) => instance.sleep(3_600_000, signal), { ttlMs: 1000 })
  await site.pass(3000)
  for (let outages = 0; outages < 4; outages++) {
    site.world.crash(site.world.member(1), 'test')
    await site.pass(40_000)
    site.world.member(1).start()
    // One instance reconnects only after its lease has expired.
    instances[0]?.freeze(3000)
    await site.pass(15_000)
  }
  expect(await site.done(queue.counts())).toMatchObject({ running: 3, dead: 0 })
})

it('a job that blocks its only worker past the lease each time becomes a dead letter', async () => {
  const site = new Deployment(undefined, 1)
  const instance = site.start()
  const queue = site.start().store.queue('q')
  instance.store.queue('q').work(({ signal }) => {
    instance.freeze(2 * FAST.ttlMs)
    return instance.sleep(60_000, signal)
  }, FAST)
  const { id } = await site.done(queue.add(1))
  await site.pass(40_000)
  expect(await site.done(queue.get(id))).toMatchObject({ state: 'dead', crashes: 3 })
})

it('several workers start all urgent jobs before the others', async () => {
  const site = new Deployment(undefined, 1)
  const started: number[] = []
  for (const instance of [site.start(), site.start(), site.start()])
    instance.store.queue<number>('q').work(({ data }) => instance.sleep(100 + 7 * started.push(data)))
  await site.pass(3000)
  const { store } = site.start()
  const priorities = Array.from({ length: 18 }, (_, n) => 3 - (n % 6))
  await site.done(store.transaction({ success: priorities.map((priority) => store.queue('q').adding(priority, { priority })) }))
  await site.pass(5000)
  expect(started).toEqual(priorities.toSorted((a, b) => a - b))
})
