/** A member's one report on itself, which its heartbeat responses carry to the leader. */
import { hasRule } from '../../base/version-rules.js'
import type { Message } from '../../core/messages.js'
import type { Transport } from '../../ports/transport.js'
import { isDetailedHealth } from '../../wire/message-codec.js'
import type { ConsensusCore } from '../consensus-core.js'
import { assumedVersion } from '../peers/peer-versions.js'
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

/** Replaces a report that the receiver's release could not decode. */
export function forReceiver(message: Message, transport: Transport, maxVersion: number): Message {
  if (message.type !== 'heartbeatResponse' || !isDetailedHealth(message.health)) return message
  const version = Math.min(maxVersion, assumedVersion(transport, message.to) ?? 0)
  return hasRule(version, 'detailedHealth') ? message : { ...message, health: 'unhealthy' }
}
