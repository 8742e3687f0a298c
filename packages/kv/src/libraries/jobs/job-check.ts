import { BalsaError, type Timer } from '@balsa/raft'
import type { Operation } from '../../api/store-types.js'
import { entriesIn } from './layout.js'
import type { JobRun, RunContext } from './run.js'

const CHECK_MS = 5000

/**
 * Aborts the runs whose jobs are gone. The notice of `cancel` usually does that sooner. But a worker misses it between two sessions, a full
 * etcd refuses it, and `cancel` sends it late or never to a worker that has claimed the job a moment ago.
 */
export class JobCheck {
  readonly #context: RunContext
  readonly #runs: ReadonlySet<JobRun>
  /** Set until the check that it starts has ended. */
  #timer: Timer | null = null

  constructor(context: RunContext, runs: ReadonlySet<JobRun>) {
    this.#context = context
    this.#runs = runs
    context.halted.addEventListener('abort', () => this.#timer?.cancel())
  }

  /** Keeps checking while the worker has runs. A test store does not, or advancing it by a day would take thousands of reads. */
  schedule(): void {
    const { environment, halted } = this.#context
    if (this.#timer !== null || this.#runs.size === 0 || halted.aborted || environment.isTest) return
    const checkAndRepeat = async (): Promise<void> => {
      await this.now()
      this.#timer = null
      this.schedule()
    }
    this.#timer = environment.clock.setTimer(CHECK_MS, () => void checkAndRepeat())
  }

  /** Never rejects: the worker's session reports an outage, and the next check tries again. */
  async now(): Promise<void> {
    await Promise.allSettled([...this.#runs].map((run) => this.#check(run)))
  }

  async #check(run: JobRun): Promise<void> {
    const { environment, layout } = this.#context
    const id = run.unfinishedId
    if (id === null || run.isInterrupted) return
    const build = (): Operation => ({ type: 'range', key: layout.key(`job/${id}`), keysOnly: true })
    const { result } = await environment.reads.send({ lane: `${layout.id}check`, build })
    // The run may have deleted the job itself in the meantime.
    if (entriesIn(result).length === 0 && run.unfinishedId !== null)
      run.interrupt('cancelled', new BalsaError('ABORTED', `job ${id} was cancelled, or ended by another worker`))
  }
}
