import type { Clock } from '../../ports/clock.js'
import type { ConsensusCore } from '../consensus-core.js'
import type { ResolvedReplicaOptions } from '../options.js'
import { LinkSurvey, type Surveyed } from './link-survey.js'
import { DEFAULT_SLOWNESS, SpeedMeter } from './speed-meter.js'
import { type Monitored, StallMonitor } from './stall-monitor.js'

/** A member's detectors, and its one report on itself, which its heartbeat responses carry to the leader. */
export class HealthReport {
  readonly meter: SpeedMeter
  readonly stalls: StallMonitor
  readonly links: LinkSurvey
  /** Why the application has reported this member as unfit to lead, or null. */
  unfit: string | null = null
  readonly #core: ConsensusCore
  readonly #reportsSlowness: boolean

  constructor(member: Omit<Monitored, 'meter'> & Surveyed, clock: Clock, options: ResolvedReplicaOptions) {
    this.#core = member.core
    this.#reportsSlowness = options.slowness !== null
    this.meter = new SpeedMeter(options.slowness ?? DEFAULT_SLOWNESS, clock.now())
    this.stalls = new StallMonitor({ ...member, meter: this.meter }, clock, options)
    this.links = new LinkSurvey(member, options.core)
    member.core.setCoolDown?.(options.slowness?.coolDownMs ?? null)
  }

  /** Called after each iteration of the driver. Gives the core the worst of what the detectors have found. */
  update(nowMs: number): void {
    const { meter, stalls, links, unfit } = this
    const core = this.#core
    meter.advance(nowMs)
    stalls.update()
    if (stalls.current !== null) core.reportHealth('stalledDisk', `the disk is stalled: ${stalls.current.reason}`)
    else if (links.fault !== null) core.reportHealth('largeMessagesLost', links.fault)
    else if (!this.#reportsSlowness) core.reportHealth('unknown', '')
    else if (unfit !== null) core.reportHealth('reportedUnfit', unfit)
    else core.reportHealth(meter.health, meter.reason)
    links.update(nowMs)
  }
}
