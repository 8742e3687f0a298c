import type { AddOptions, Job, Queue, Store } from '@balsa/kv'
import { BalsaError, type SeededRandom } from '@balsa/raft'
import { violate } from '../invariants/violate.js'
import { sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'
import type { AppInstance } from './app-instance.js'

/** Jobs that stay until they are removed: for their delay, for their retry, or in their handler. */
const BLOCKERS = ['delayed', 'postponed', 'hangs'] as const

/** A job that `dies` becomes a dead letter, and completes after `retry`. */
type Fate = (typeof BLOCKERS)[number] | 'dies' | 'completes'

const QUEUE = 'managed'
const DAY_MS = 86_400_000
/** How long the healed queue may stand still. A worker with a fast clock postpones a retry by 20 s. */
const STALL_MS = 40_000
const PATIENT = { deadlineMs: Infinity }

/**
 * The part of the job workload that cancels, replaces and retries jobs beside workers, and aborts those calls. What must hold:
 *
 * - job-due: no job waits for one that has been removed.
 * - job-abort: the run of a removed job is aborted.
 * - job-lost: a job that nobody has tried to remove completes, if need be after the retry of its dead letter.
 */
export class ManagedJobs {
  readonly #world: World
  readonly #random: SeededRandom
  /** The jobs that must complete. */
  readonly #owed = new Set<string>()
  readonly #completed = new Set<string>()
  readonly #retried = new Set<string>()
  readonly #hanging: { readonly job: Job<Fate>; readonly instance: AppInstance }[] = []
  #rounds = 0

  constructor(world: World) {
    this.#world = world
    this.#random = world.random.fork()
  }

  /** Runs jobs on the instance, and adds and removes jobs while `isRunning` holds. */
  async run(instance: AppInstance, ttlMs: number, isRunning: () => boolean): Promise<void> {
    const backoffMs = (_: number, error: unknown): number => ((error as Error).message === 'postponed' ? DAY_MS : 50)
    const queue = instance.store.queue<Fate>(QUEUE, { attempts: 2, crashes: Infinity, backoffMs })
    const onDead = (): void => this.#world.coverage.hit('job became a dead letter')
    queue.work((job) => this.#handle(instance, job), { concurrency: 64, ttlMs, onDead })
    while (isRunning()) {
      try {
        await this.#round(instance, queue)
      } catch (error) {
        if (!(error instanceof BalsaError)) throw error
      }
      await instance.sleep(this.#random.next() * 500)
    }
  }

  /** Removes the remaining blockers, and retries dead letters. It repeats no call that has taken effect, which could hide a fault. */
  async drain(store: Store): Promise<void> {
    const world = this.#world
    const queue = store.queue<Fate>(QUEUE)
    for (let changedMs = world.nowMs; ; await sleep(world, 500)) {
      const { entries } = await store.range({ from: `_jobs/1/${QUEUE}/dead/`, to: `_jobs/1/${QUEUE}/job0` }, PATIENT)
      for (const entry of entries) {
        const [folder, id = ''] = entry.keyText().split('/').slice(-2)
        if (BLOCKERS.some((fate) => entry.text().includes(`"data":"${fate}"`))) await queue.cancel(id, PATIENT)
        else if (folder === 'dead') await this.#retry(queue, id, PATIENT)
        else continue
        changedMs = world.nowMs
      }
      const run = this.#hanging.find(({ job, instance }) => instance.alive && !job.signal.aborted)
      if (entries.length === 0 && run === undefined) break
      if (world.nowMs - changedMs < STALL_MS) continue
      if (run !== undefined) violate(world, 'job-abort', `job ${run.job.id} is gone, but still runs`)
      violate(world, 'job-due', `${entries[0]?.keyText()} is due, but does not start`)
    }
    for (const id of this.#owed) if (!this.#completed.has(id)) violate(world, 'job-lost', `job ${id} was added, but not completed`)
  }

  /** Adds a job and often a follower, and a little later removes or retries the first. */
  async #round(instance: AppInstance, queue: Queue<Fate>): Promise<void> {
    const random = this.#random
    const name = `r${this.#rounds++}`
    const fate = random.pick<Fate>([...BLOCKERS, 'dies'])
    const line = random.pick<AddOptions>([{}, { group: name }, { group: name }, { group: 'shared' }])
    const key = random.pick([{ once: name }, { coalesce: name }])
    const follow = async (): Promise<unknown> => this.#owed.add((await queue.add('completes', { ...line, priority: random.int(3) - 1 })).id)
    const { id } = await queue.add(fate, { ...line, ...key, delayMs: fate === 'delayed' ? DAY_MS : 0 })
    if (fate === 'dies') this.#owed.add(id)
    if (random.bool()) await follow()
    await instance.sleep(random.pick([0, 20, 400]) * random.next())

    const signal = this.#interruption(instance, id)
    const countInterruption = (): void => {
      if (signal.aborted) this.#world.coverage.hit('job cancel interrupted')
    }
    if (fate === 'dies') await this.#retry(queue, id, { signal })
    else if (random.bool(0.3)) this.#owed.add((await queue.add('completes', { ...line, ...key, replace: true, signal })).id)
    else await queue.cancel(random.pick([id, key]), { signal }).finally(countInterruption)
    await follow()
  }

  /** Returns a signal that aborts at a random time, or sooner at the worst one: when the job has just been deleted. */
  #interruption(instance: AppInstance, id: string): AbortSignal {
    const controller = new AbortController()
    const { signal } = controller
    const abort = (): void => controller.abort()
    const untilDeleted = async (): Promise<void> => {
      for await (const event of instance.store.watch(`_jobs/1/${QUEUE}/job/${id}`, { signal })) if (event.type === 'delete') return
    }
    if (this.#random.bool(0.8)) untilDeleted().then(abort, abort)
    void instance.sleep(this.#random.pick([100, 5000, 5000]) * this.#random.next()).then(abort)
    return signal
  }

  async #retry(queue: Queue<Fate>, id: string, options: Parameters<Queue<Fate>['retry']>[1]): Promise<void> {
    if (!(await queue.retry(id, options))) return
    this.#retried.add(id)
    this.#world.coverage.hit('dead letter retried')
  }

  async #handle(instance: AppInstance, job: Job<Fate>): Promise<void> {
    const { id, data: fate, signal } = job
    if (fate === 'hangs') this.#hanging.push({ job, instance })
    await instance.sleep(fate === 'hangs' ? DAY_MS : this.#random.next() * 20, signal)
    if (fate !== 'completes' && !this.#retried.has(id)) throw new Error(fate)
    this.#completed.add(id)
  }
}
