/** A member's one report on itself, which its heartbeat responses carry to the leader. */
import type { ConsensusCore } from '../consensus-core.js'
import type { LinkSurvey } from './link-survey.js'
import type { SpeedMeter } from './speed-meter.js'
import type { StallMonitor } from './stall-monitor.js'

interface Detectors {
  readonly core: ConsensusCore
  readonly stalls: StallMonitor
  readonly links: LinkSurvey
  readonly meter: SpeedMeter
  readonly unfit: string | null
}

/** Gives the core the worst of what the detectors have found. */
export function reportHealth({ core, stalls, links, meter, unfit }: Detectors, reportsSlowness: boolean): void {
  if (stalls.current !== null) core.reportHealth('stalledDisk', `the disk is stalled: ${stalls.current.reason}`)
  else if (links.fault !== null) core.reportHealth('largeMessagesLost', links.fault)
  else if (!reportsSlowness) core.reportHealth('unknown', '')
  else if (unfit !== null) core.reportHealth('reportedUnfit', unfit)
  else core.reportHealth(meter.health, meter.reason)
}
