/** Executes the page's commands, one at a time, and responds to each with the frame to show. */
import { messageOf } from '@balsa/util/internal'
import type { Settle } from '@balsa/sim/internal'
import { LIMITS, ActionRefusal } from '../actions.js'
import type { SharedLink } from '../link.js'
import type { Command, Frame, Request, Response, RunEvent } from '../protocol.js'
import { memberViews } from './member-views.js'
import { Run } from './run.js'

/** The maximum virtual time that one step waits for the next event. */
const MAX_STEP_MS = 1000
const SHOWN_EVENTS = 80

export class Player {
  readonly #settle: Settle
  #run: Run | null = null
  #reachedMs = 0
  #withHeartbeats = false
  readonly #isStep = ({ level }: RunEvent): boolean => this.#withHeartbeats || level !== 'heartbeat'

  constructor(settle: Settle) {
    this.#settle = settle
  }

  async handle({ command, withHeartbeats }: Request): Promise<Response> {
    this.#withHeartbeats = withHeartbeats
    let problem: string | null = null
    try {
      if (command.type === 'open') await this.#open(command.link)
      else if (this.#run !== null) await this.#execute(this.#run, command)
    } catch (error) {
      problem =
        error instanceof ActionRefusal ? error.message : `The simulation cannot continue: ${messageOf(error)}. Rewind, or start again.`
    }
    return { frame: this.#run === null ? null : this.#frame(this.#run), problem }
  }

  async #open(link: SharedLink): Promise<void> {
    this.#run = null
    this.#run = await Run.open(link, this.#settle)
    this.#reachedMs = link.actions.at(-1)?.atMs ?? 0
    if (link.check !== null && link.check !== this.#run.link.check)
      throw new ActionRefusal('This run differs from the one that was shared. The link was edited, or comes from another version of Balsa.')
  }

  async #execute(run: Run, command: Exclude<Command, { type: 'open' }>): Promise<void> {
    const { guide, nowMs } = run
    const { events, world } = run.cluster
    const [seenEvents, seenFindings] = [events.length, world.findings.length]
    if (nowMs === LIMITS.runMs && (command.type === 'play' || command.type === 'step'))
      throw new ActionRefusal(`A run ends after ${LIMITS.runMs / 1000} seconds of cluster time. Rewind, or start again.`)
    switch (command.type) {
      case 'seek':
        return this.#seek(run, command.toMs)
      case 'play':
        return run.advance(command.toMs, () => guide.endsMs.at(-1) === run.nowMs || world.findings.length > seenFindings)
      case 'step':
        return run.advance(nowMs + MAX_STEP_MS, () => events.slice(seenEvents).some(this.#isStep))
      case 'back':
        return this.#seek(run, events.findLast((event) => event.atMs < nowMs && this.#isStep(event))?.atMs ?? 0)
      case 'finishStage':
        if (guide.state === 'running' || guide.state === 'waiting') await run.advance(LIMITS.runMs, () => guide.state !== 'running')
        return
      case 'previousStage':
        return this.#seek(run, guide.endsMs.findLast((endMs) => endMs < nowMs) ?? 0)
      case 'act':
        await run.act(command.action)
        this.#reachedMs = nowMs
        return
      case 'show':
        return
    }
  }

  async #seek(run: Run, toMs: number): Promise<void> {
    if (toMs >= run.nowMs) await run.advance(toMs)
    else this.#run = await Run.open({ ...run.link, atMs: toMs }, this.#settle)
  }

  #frame({ link, nowMs, cluster, guide }: Run): Frame {
    this.#reachedMs = Math.max(this.#reachedMs, nowMs)
    const events = cluster.events.filter(this.#isStep)
    return {
      link,
      nowMs,
      startMs: guide.endsMs[0] ?? 0,
      reachedMs: this.#reachedMs,
      ...memberViews(cluster),
      groups: cluster.traffic.groups,
      messages: cluster.traffic.messages,
      calls: cluster.clients.calls,
      events: events.slice(-SHOWN_EVENTS),
      hasEarlierEvents: events.length > SHOWN_EVENTS,
      findings: [...cluster.world.findings],
      isHistoryUndecided: cluster.clients.isUndecided,
      guide: { stage: guide.stage, state: guide.state },
    }
  }
}
