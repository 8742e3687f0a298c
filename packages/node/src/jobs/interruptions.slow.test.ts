/** Interrupts each call that changes a queue after each of its requests. Whatever is left, due jobs must start and removed jobs abort. */
import type { AddOptions, Job, Queue } from '@balsa/kv'
import type { AppInstance } from '@balsa/sim/internal'
import { describe, expect, it } from 'vitest'
import { Deployment, interceptTransactions } from './instances.test-support.js'
import { DAY_MS, QUIET } from './queue.test-support.js'

/** A job's payload is the state in which it stays. `due` completes at once. */
const STATES = ['delayed', 'retrying', 'running', 'dead'] as const
type State = (typeof STATES)[number] | 'due'

const KINDS: readonly AddOptions[] = [
  { once: 'k' },
  { once: 'k', group: 'g' },
  { coalesce: 'k' },
  { coalesce: 'k', group: 'g', priority: 3 },
]

/** Less than a worker's interval for rereading its jobs, so that only the transaction's own notice can abort a run. */
const PROMPT_MS = 300

type Call = (queue: Queue<State>, id: string, kind: AddOptions, signal: AbortSignal) => Promise<unknown>

const CALLS: Readonly<Record<string, Call>> = {
  'cancel by id': (queue, id, _, signal) => queue.cancel(id, { signal }),
  'cancel by key': (queue, _, { once }, signal) => queue.cancel(once === undefined ? { coalesce: 'k' } : { once }, { signal }),
  replace: (queue, _, kind, signal) => queue.add('due', { ...kind, replace: true, signal }),
  'replace into another group': (queue, _, kind, signal) => queue.add('due', { ...kind, group: 'other', replace: true, signal }),
  add: (queue, _, kind, signal) => queue.add('due', { ...kind, signal }),
  retry: (queue, id, _, signal) => queue.retry(id, { signal }),
}

/** Calls `interrupt` when the instance has made `count` requests, before it sees the last response. */
function interruptAfter(instance: AppInstance, count: number, interrupt: () => void): void {
  let requests = 0
  interceptTransactions(instance, async (send) => {
    const result = await send()
    if (++requests === count) interrupt()
    return instance.alive ? result : new Promise(() => undefined)
  })
}

/** One queue with a worker. */
class Scene {
  readonly queue: Queue<State>
  readonly runs: Job<State>[] = []
  readonly #site: Deployment
  readonly #instance: AppInstance

  constructor(site: Deployment) {
    this.#site = site
    this.#instance = site.start()
    const retryIf = (error: unknown): boolean => (error as Error).message === 'retrying'
    this.queue = this.#instance.store.queue<State>(`q${site.logEntries}`, { backoffMs: DAY_MS, retryIf })
  }

  work(): void {
    const handler = async (job: Job<State>): Promise<void> => {
      this.runs.push(job)
      if (job.data === 'running') await this.#instance.sleep(DAY_MS, job.signal)
      else if (job.data !== 'due') throw new Error(job.data)
    }
    this.queue.work(handler, { ...QUIET, concurrency: 4 })
  }

  /** Requires that only the job `id` holds back others, and only its own line. Returns whether that job is gone. */
  async check(id: string, what: string): Promise<boolean> {
    const { store } = this.#instance
    const prefix = `_jobs/1/${this.queue.name}/job/`
    const left = (await this.#site.done(store.range({ prefix }))).entries.map((entry) => entry.keyText().slice(prefix.length))
    const isHeldBack = (other: string): boolean => left.includes(id) && other.split('.')[0] === id.split('.')[0]
    expect(
      left.filter((other) => !isHeldBack(other)),
      `due jobs that wait, ${what}`,
    ).toEqual([])
    for (const run of this.runs) if (run.data === 'running') expect(run.signal.aborted, `the abort, ${what}`).toBe(!left.includes(run.id))
    this.#instance.kill()
    return !left.includes(id)
  }
}

interface Trial {
  readonly call: Call
  readonly state: State
  readonly kind: AddOptions
  readonly how: 'kill' | 'abort'
  /** Whether the group has a second job at the time of the call. */
  readonly hasFollower: boolean
}

/** Returns false if the call makes fewer requests. */
async function interrupts(site: Deployment, trial: Trial, requests: number): Promise<boolean> {
  const { call, state, kind, how, hasFollower } = trial
  const what = `after request ${requests} of ${JSON.stringify(trial)}`
  const scene = new Scene(site)
  const { queue } = scene
  const follow = () => site.done(queue.add('due', kind.group === undefined ? kind : { group: kind.group }))
  scene.work()
  const { id } = await site.done(queue.add(state, { ...kind, delayMs: state === 'delayed' ? DAY_MS : 0 }))
  if (hasFollower) await follow()
  await site.pass(PROMPT_MS)
  expect(await site.done(queue.get(id)), what).toMatchObject({ failures: state === 'retrying' || state === 'dead' ? 1 : 0 })

  const [caller, abort] = [site.start(), new AbortController()]
  interruptAfter(caller, requests, () => (how === 'kill' ? caller.kill() : abort.abort()))
  let outcome: unknown
  const record = (value: unknown): unknown => (outcome = value)
  call(caller.store.queue(queue.name), id, kind, abort.signal).then(record, record)
  await site.until(() => outcome !== undefined || !caller.alive)
  const isInterrupted = !caller.alive || abort.signal.aborted
  if (!isInterrupted) expect(outcome, what).not.toBeInstanceOf(Error)
  caller.kill()

  await follow()
  await site.pass(PROMPT_MS)
  const isGone = await scene.check(id, what)
  if (outcome === true || state === 'dead') expect(isGone, what).toBe(true)
  return isInterrupted
}

describe.each(Object.entries(CALLS))('an interrupted %s', (_, call) => {
  it.each(STATES)('leaves a working queue if the job is %s', async (state) => {
    const site = new Deployment(undefined, 1)
    for (const kind of KINDS) {
      for (const [how, hasFollower] of [
        ['kill', kind.group !== undefined],
        ['abort', false],
      ] as const) {
        let requests = 1
        while (await interrupts(site, { call, state, kind, how, hasFollower }, requests)) requests++
        expect(requests).toBeGreaterThan(1)
      }
    }
  })
})

it.each(['returns', 'commits', 'fails', 'dies'])('a worker whose job %s may be killed after any request', async (ending) => {
  const site = new Deployment(undefined, 1)
  for (const kind of KINDS) {
    for (let [requests, isKilled] = [1, true]; isKilled; requests++) {
      const [scene, doomed] = [new Scene(site), site.start()]
      await site.done(scene.queue.add('due', kind.once === undefined ? kind : { ...kind, onceMs: 0 }))
      await site.done(scene.queue.add('due', { group: 'g' }))
      interruptAfter(doomed, requests, () => doomed.kill())
      const queue = doomed.store.queue<State>(scene.queue.name, { attempts: ending === 'dies' ? 1 : 2, backoffMs: 1000 })
      let successors = 1
      const handler = async (job: Job<State>): Promise<void> => {
        if (ending === 'commits') await job.commit(successors-- > 0 ? [queue.adding('due', { ...kind, priority: -1 })] : [])
        else if (ending !== 'returns') throw new Error(ending)
      }
      queue.work(handler, { ...QUIET, ttlMs: 2000 })
      await site.pass(PROMPT_MS)
      isKilled = !doomed.alive
      doomed.kill()
      scene.work()
      await site.pass(5000)
      await scene.check('none', `after request ${requests} with ${JSON.stringify(kind)}`)
    }
  }
})
