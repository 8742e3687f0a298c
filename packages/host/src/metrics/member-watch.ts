import { type Clock, formatId, type MemberId, type Replica } from '@balsa/raft'
import { CONNECTED, errorFields, type Logger, type Meters, type RepairMethod, type StorageHealth, withNames } from '@balsa/raft/internal'
import type { ReplicaSeries } from './replica-series.js'
import type { TransportEvent } from '../net/peer-context.js'
import type { LateHeartbeats } from './late-heartbeats.js'
import { meteredFileSystem, MeteredTransport } from './metered-ports.js'

const TRANSFER_TEXTS = {
  begun: 'transferring leadership to a member that would be a better leader',
  done: 'leadership transferred',
  failed: 'leadership transfer failed; retrying later',
} as const

type Watched = Pick<Replica, 'on' | 'status' | 'id' | typeof CONNECTED> & Partial<Pick<Replica, 'onStall' | 'onSnapshotFailure'>>

/** Counts and logs the replica's events. */
export function watchReplica(replica: Watched, metrics: ReplicaSeries, logger: Logger): void {
  let lastLeader: MemberId | null = null
  let lastLogged = ''
  replica.on('role', ({ role, term, leaderId, reason }) => {
    if (role === 'candidate') metrics.elections.increment({})
    if (role === 'preCandidate') metrics.preVotes.increment({})
    if (leaderId !== null && leaderId !== lastLeader) {
      metrics.leaderChanges.increment({})
      lastLeader = leaderId
    }
    // Skip repeats. Without a quorum a member campaigns several times a second, which would flood the log.
    const state = `${role} ${term} ${leaderId} ${reason}`
    if (state === lastLogged) return
    lastLogged = state
    // The core writes decimal ids. Format them, because a member that joins has no configuration in which to look them up.
    const formatted = reason.replace(/\d{10,}/g, (id) => formatId(Number(id)))
    logger.info(
      {
        role,
        term,
        leader: leaderId === null ? '' : formatId(leaderId),
        reason: withNames(replica.status().configuration, formatted),
      },
      'role',
    )
  })
  replica.on('automaticTransfer', ({ target, reason, outcome }) => {
    if (outcome !== 'begun') metrics.automaticTransfers.increment({ outcome })
    const fields = { target: withNames(replica.status().configuration, String(target)), reason }
    logger.warn(fields, TRANSFER_TEXTS[outcome])
  })
  replica.onStall?.((stall) => {
    if (stall === null) logger.info({}, 'the disk has recovered')
    else logger.warn({ reason: stall.reason }, 'the disk is stalled')
  })
  const onPeer = (id: MemberId, up: boolean): void => logger.info({ peer: formatId(id), up }, up ? 'peer connected' : 'peer disconnected')
  for (const id of replica[CONNECTED]) onPeer(id, true)
  replica.on('peer', ({ id, up }) => onPeer(id, up))
  replica.on('membership', ({ index, configuration }) => {
    const { voters, votersOutgoing, learners, witnesses } = configuration
    const names = (ids: readonly MemberId[]): string =>
      ids.map((id) => configuration.members.find((member) => member.id === id)?.name || formatId(id)).join(' ')
    logger.info(
      { index, voters: names(voters), outgoing: names(votersOutgoing), learners: names(learners), witnesses: names(witnesses) },
      'current configuration',
    )
  })
  replica.on('truncated', ({ fromIndex, lastIndex }) => {
    metrics.truncations.increment({})
    logger.info({ fromIndex, lastIndex }, 'truncated uncommitted entries of an earlier leader')
  })
  replica.on('snapshot', ({ meta }) => {
    metrics.snapshotsTaken.increment({})
    logger.info({ index: meta.index, term: meta.term, bytes: meta.sizeBytes }, 'snapshot taken')
  })
  replica.onSnapshotFailure?.((error) => {
    metrics.snapshotsFailed.increment({})
    logger.warn(errorFields(error), 'a snapshot failed; retrying later')
  })
  replica.on('restored', ({ meta }) => {
    metrics.snapshotsInstalled.increment({})
    logger.info({ index: meta.index, term: meta.term, bytes: meta.sizeBytes }, 'installed a snapshot from the leader')
  })
}

/**
 * Logs transport events. Connection attempts fail several times a second, so a failure is logged at info level only when its reason
 * changes. That reason is the only sign of a wrong host name or a firewall.
 */
export function transportLog(logger: Logger): (event: TransportEvent) => void {
  const lastReasons = new Map<string, string>()
  return (event) => {
    if (event.type !== 'disconnected') return logTransport(logger, event)
    const { peer, lane, remote, reason, retryInMs } = event
    const hasChanged = lastReasons.get(`${peer} ${lane}`) !== reason
    lastReasons.set(`${peer} ${lane}`, reason)
    logger[hasChanged ? 'info' : 'debug'](
      { peer: formatId(peer), lane, remote, reason, retryInMs: Math.round(retryInMs) },
      'no connection to peer',
    )
  }
}

function logTransport(logger: Logger, event: Exclude<TransportEvent, { type: 'disconnected' }>): void {
  const peer = 'peer' in event && event.peer !== null ? { peer: formatId(event.peer) } : {}
  switch (event.type) {
    case 'refused':
      // This is how a removed member learns of its removal. It then logs that itself.
      if (event.error.code === 'MEMBER_REMOVED') return logger.debug({ ...peer, remote: event.remote }, 'a removed member is told so')
      // During a replacement, the members dial the former member and the new one at the same address.
      return logger[event.error.code === 'MEMBER_UNKNOWN' ? 'debug' : 'warn'](
        { ...peer, direction: event.direction, remote: event.remote, ...errorFields(event.error) },
        'connection between members refused',
      )
    case 'malformed':
      return logger.warn(
        { ...peer, direction: event.direction, remote: event.remote, ...errorFields(event.error) },
        'malformed bytes on the peer port',
      )
    case 'rejected':
      return logger.warn({ remote: event.remote, reason: event.reason }, 'connection on the peer port closed')
    case 'listenerFailed':
      return logger.error(errorFields(event.error), 'the peer port failed')
  }
}

export const metersOf = (metrics: ReplicaSeries, clock: Clock, lateHeartbeats?: LateHeartbeats): Meters => ({
  fileSystem: (inner) => meteredFileSystem(inner, clock, metrics),
  transport: (inner) => new MeteredTransport(inner, metrics, lateHeartbeats),
})

/** Copies the storage health counts into the metrics at each scrape. The counts persist when the metrics are recreated. */
export function exportHealth(health: StorageHealth, metrics: ReplicaSeries): void {
  const copy = (): void => {
    const { corruptions, repairs, diskFull } = health.status
    metrics.corruptions.increment({}, corruptions - metrics.corruptions.get({}))
    for (const method of Object.keys(repairs) as RepairMethod[])
      metrics.repairs.increment({ method }, repairs[method] - metrics.repairs.get({ method }))
    metrics.diskFull.set({}, Number(diskFull))
  }
  copy()
  metrics.registry.collect(copy)
}
