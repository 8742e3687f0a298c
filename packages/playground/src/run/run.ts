/** One execution of a link. It moves only forwards; to rewind, the player replays the link in a new Run. */
import type { Settle } from '@balsa/sim/internal'
import { type Action, LIMITS, ActionRefusal, type TimedAction } from '../actions.js'
import { SCENARIOS } from '../lessons/scenarios.js'
import type { SharedLink } from '../link.js'
import { Cluster } from './cluster.js'
import { Guide } from './guide.js'
import { perform } from './perform.js'

export class Run {
  readonly cluster: Cluster
  readonly guide: Guide
  readonly #origin: SharedLink
  #actions: readonly TimedAction[]
  #performed = 0

  private constructor(link: SharedLink, settle: Settle) {
    const { core, stages } = SCENARIOS[link.scenario]
    this.cluster = new Cluster(link.seed, core, settle)
    this.guide = new Guide(stages, this.cluster)
    this.#origin = link
    this.#actions = link.actions
  }

  /** Runs the scenario's introduction, then continues to the link's time. Throws a Refusal if an action of the link is not possible. */
  static async open(link: SharedLink, settle: Settle): Promise<Run> {
    const run = new Run(link, settle)
    while (run.guide.state === 'running') {
      await run.#tick()
      if (run.guide.state === 'running') await run.#performDue()
    }
    if (link.atMs >= run.nowMs) await run.advance(link.atMs)
    return run
  }

  get nowMs(): number {
    return this.cluster.world.nowMs
  }

  get link(): SharedLink {
    // An action is due but not performed only after a rewind to the start.
    const atMs = this.#due === null ? this.nowMs : 0
    return { ...this.#origin, atMs, actions: this.#actions, check: this.cluster.world.trace.hash }
  }

  async advance(toMs: number, shouldStop: () => boolean = () => false): Promise<void> {
    if (this.#due !== null) {
      await this.#performDue()
      if (shouldStop()) return
    }
    while (this.nowMs < Math.min(toMs, LIMITS.runMs)) {
      await this.#tick()
      await this.#performDue()
      if (shouldStop()) return
    }
  }

  /** Performs and records a user's action. After a rewind, this discards the recorded actions that came later. */
  async act(action: Action): Promise<void> {
    if (this.#performed >= LIMITS.actions) throw new ActionRefusal(`A run has at most ${LIMITS.actions} actions. Rewind, or start again.`)
    await perform(this.cluster, action)
    this.guide.leave()
    this.#actions = [...this.#actions.slice(0, this.#performed++), { atMs: this.nowMs, action }]
  }

  async #tick(): Promise<void> {
    await this.cluster.tick()
    await this.guide.advance()
  }

  get #due(): TimedAction | null {
    const next = this.#actions[this.#performed]
    return next !== undefined && next.atMs <= this.nowMs ? next : null
  }

  async #performDue(): Promise<void> {
    for (let next = this.#due; next !== null; next = this.#due) {
      try {
        await perform(this.cluster, next.action)
      } catch (error) {
        // Drop the remaining actions: the link was edited or made by another version, so they belong to a different run.
        this.#actions = this.#actions.slice(0, this.#performed)
        throw error
      }
      this.#performed++
      this.guide.leave()
    }
  }
}
