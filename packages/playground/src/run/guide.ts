/** Runs a scenario's script: it performs actions and waits for conditions, and the cluster decides everything else. */
import { ActionRefusal } from '../actions.js'
import type { Stage } from '../lessons/script.js'
import type { GuideView } from '../protocol.js'
import type { Cluster } from './cluster.js'
import { perform } from './perform.js'

const MAX_WAIT_MS = 8000

export class Guide implements GuideView {
  stage = 0
  state: GuideView['state'] = 'running'
  /** When each stage ended. */
  readonly endsMs: number[] = []
  readonly #stages: readonly Stage[]
  readonly #cluster: Cluster
  #position = 0
  #sinceMs = 0

  constructor(stages: readonly Stage[], cluster: Cluster) {
    this.#stages = stages
    this.#cluster = cluster
  }

  /** Stops following the script, because the script and its texts no longer describe the run. */
  leave(): void {
    if (this.state !== 'finished') this.state = 'left'
  }

  /** Continues the script. The run calls this after every tick. */
  async advance(): Promise<void> {
    if (this.state === 'waiting') {
      this.state = 'running'
      this.stage++
      this.#position = 0
    }
    try {
      if (this.state === 'running') await this.#continueStage()
    } catch (error) {
      if (!(error instanceof ActionRefusal)) throw error
      this.leave()
    }
  }

  async #continueStage(): Promise<void> {
    const { nowMs } = this.#cluster.world
    for (const step of this.#stages[this.stage]?.script.slice(this.#position) ?? []) {
      const waitedMs = nowMs - this.#sinceMs
      if (waitedMs > MAX_WAIT_MS) return this.leave()
      if (typeof step !== 'function') await perform(this.#cluster, step)
      else if (!step(this.#cluster, waitedMs)) return
      this.#position++
      this.#sinceMs = nowMs
    }
    this.endsMs.push(nowMs)
    this.state = this.stage === this.#stages.length - 1 ? 'finished' : 'waiting'
  }
}
