import type { Job, Store } from '@balsa/kv'
import { BalsaError, type SeededRandom } from '@balsa/raft'
import { violate } from '../invariants/violate.js'
import { Violation } from '../world/violation.js'
import type { World } from '../world/world.js'
import type { AppInstance } from './app-instance.js'

interface Version {
  readonly key: string
  readonly version: number
}

/**
 * The part of the job workload that uses keys, priorities, conditions and listeners. What must hold:
 *
 * - job-key: the jobs with one `coalesce` key commit in order, the last replacement is not lost, and `cancel` frees a `once` key.
 * - job-condition: a counter that jobs read and commit under a condition loses no update.
 * - job-event: `onComplete` reports a job at most once.
 */
export class KeyedJobs {
  readonly #world: World
  readonly #random: SeededRandom
  /** The versions of each key whose addition was acknowledged. */
  readonly #added = new Map<string, number[]>()
  readonly #completed = new Set<string>()

  constructor(world: World) {
    this.#world = world
    this.#random = world.random.fork()
  }

  readonly onComplete = ({ id }: Pick<Job<unknown>, 'id'>): void => {
    if (this.#completed.has(id)) this.#world.fail(new Violation('job-event', `job ${id} was reported complete twice`))
    this.#completed.add(id)
  }

  /** Runs jobs on the instance, and adds versions of a key of its own while `isRunning` holds. */
  async run(instance: AppInstance, ttlMs: number, isRunning: () => boolean): Promise<void> {
    const random = this.#random
    const queue = instance.store.queue<Version>('keyed', { attempts: Infinity, crashes: Infinity, backoffMs: 700 })
    queue.work((job) => this.#handle(instance, job), { concurrency: 2, ttlMs, onComplete: this.onComplete })
    const key = `k${this.#added.size}`
    const added: number[] = []
    this.#added.set(key, added)
    for (let version = 1; isRunning(); version++) {
      try {
        await queue.add({ key, version }, { coalesce: key, replace: true, priority: random.int(3) - 1, delayMs: random.pick([0, 0, 800]) })
        added.push(version)
        if (random.bool(0.1)) await this.#reuseOnceKey(instance.store, `${key}.${version}`)
      } catch (error) {
        if (!(error instanceof BalsaError)) throw error
      }
      await instance.sleep(random.next() * 1200)
    }
  }

  /** `logs` holds the keys under `log/` after the queue has drained. */
  check(logs: ReadonlyMap<string, string>): void {
    let commits = 0
    for (const [key, added] of this.#added) {
      const done = (logs.get(`versions/${key}`) ?? '').split(' ').slice(0, -1).map(Number)
      // An addition with an unknown outcome may take effect after a later one.
      const known = done.filter((version) => added.includes(version))
      if (known.some((version, at) => version <= (known[at - 1] ?? 0)) || Math.max(0, ...done) < (added.at(-1) ?? 0))
        violate(this.#world, 'job-key', `${key} was added as ${added.join()}, and ran as ${done.join()}`)
      commits += done.length
    }
    const counted = Number(logs.get('counter') ?? 0)
    if (counted !== commits) violate(this.#world, 'job-condition', `${commits} commits have counted to ${counted}`)
  }

  async #reuseOnceKey(store: Store, once: string): Promise<void> {
    const queue = store.queue('reminders')
    await queue.add(1, { once })
    await queue.cancel({ once })
    if (!(await queue.add(2, { once })).added) violate(this.#world, 'job-key', `the once key ${once} is taken after cancel`)
  }

  async #handle(instance: AppInstance, job: Job<Version>): Promise<void> {
    const counter = await instance.store.get('log/counter')
    await instance.sleep(this.#random.next() * 200)
    await job.commit(
      [
        { type: 'put', key: 'log/counter', value: String(Number(counter?.text() ?? 0) + 1) },
        { type: 'append', key: `log/versions/${job.data.key}`, value: `${job.data.version} ` },
      ],
      { compare: [{ key: 'log/counter', modRevision: counter?.modRevision ?? 0 }] },
    )
  }
}
