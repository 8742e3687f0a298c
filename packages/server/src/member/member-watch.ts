import { sweepEvery, withNames } from '@balsa/service'
import type { Overgrown, TransportEvent } from '@balsa/host'
import { BalsaError, type Clock, type FileSystem, IDENTITY_NAME, type MemberId, type Replica, type Timer } from '@balsa/raft'
import { formatId } from '../base/ids.js'
import { errorFields, type Logger } from '../base/logger.js'
import type { MemberMetrics } from '../base/metrics/member-metrics.js'

const TRANSFER_TEXTS = {
  begun: 'transferring leadership because this leader is slow or unhealthy',
  done: 'leadership transferred',
  failed: 'leadership transfer failed; retrying later',
} as const

type Watched = Pick<Replica, 'on' | 'status' | 'id'> & Partial<Pick<Replica, 'onStall'>>

/** Counts and logs what the replica tells. Answers the set of connected peers, which it keeps current. */
export function watchReplica(replica: Watched, metrics: MemberMetrics, logger: Logger): ReadonlySet<MemberId> {
  const peersUp = new Set<MemberId>()
  let lastLeader: MemberId | null = null
  let lastTold = ''
  replica.on('role', ({ role, term, leaderId, reason }) => {
    if (role === 'candidate') metrics.elections.increment({})
    if (role === 'preCandidate') metrics.preVotes.increment({})
    if (leaderId !== null && leaderId !== lastLeader) {
      metrics.leaderChanges.increment({})
      lastLeader = leaderId
    }
    // Without a majority it campaigns several times a second, for as long as that lasts: what else happens must not drown in that.
    const told = `${role} ${term} ${leaderId} ${reason}`
    if (told === lastTold) return
    lastTold = told
    logger.info(
      {
        role,
        term,
        leader: leaderId === null ? '' : formatId(leaderId),
        reason: withNames(replica.status().configuration, reason),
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
  replica.on('peer', ({ id, up }) => {
    if (up) peersUp.add(id)
    else peersUp.delete(id)
    logger.info({ peer: formatId(id), up }, up ? 'peer connected' : 'peer disconnected')
  })
  replica.on('membership', ({ index, configuration }) => {
    const { voters, votersOutgoing, learners, witnesses } = configuration
    const names = (ids: readonly MemberId[]): string =>
      ids.map((id) => configuration.members.find((member) => member.id === id)?.name || formatId(id)).join(' ')
    logger.info(
      { index, voters: names(voters), outgoing: names(votersOutgoing), learners: names(learners), witnesses: names(witnesses) },
      'configuration in force',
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
  replica.on('restored', ({ meta }) => {
    metrics.snapshotsInstalled.increment({})
    logger.info({ index: meta.index, term: meta.term, bytes: meta.sizeBytes }, 'snapshot of the leader installed')
  })
  return peersUp
}

/** Attempts to connect fail several times a second: why is told when it is news, since it is all that shows a wrong name or a firewall. */
export function transportLog(logger: Logger): (event: TransportEvent) => void {
  const told = new Map<string, string>()
  return (event) => {
    if (event.type !== 'disconnected') return logTransport(logger, event)
    const { peer, lane, remote, reason, retryInMs } = event
    const isNews = told.get(`${peer} ${lane}`) !== reason
    told.set(`${peer} ${lane}`, reason)
    logger[isNews ? 'info' : 'debug'](
      { peer: formatId(peer), lane, remote, reason, retryInMs: Math.round(retryInMs) },
      'no connection to peer',
    )
  }
}

function logTransport(logger: Logger, event: Exclude<TransportEvent, { type: 'disconnected' }>): void {
  const peer = 'peer' in event && event.peer !== null ? { peer: formatId(event.peer) } : {}
  switch (event.type) {
    case 'refused':
      return logger.warn(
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

/** What ends a member although its replica would go on. */
export class Fate {
  /** Resolves with the reason; never when there is none. */
  readonly sealed: Promise<BalsaError>
  #seal: (error: BalsaError) => void = () => undefined

  constructor() {
    this.sealed = new Promise((resolve) => {
      this.#seal = resolve
    })
  }

  seal(error: BalsaError): void {
    this.#seal(error)
  }
}

const removed = (name: string, id: MemberId, cause: BalsaError): BalsaError =>
  new BalsaError('REMOVED', `member ${name} (${formatId(id)}) was removed from the cluster`, {
    cause,
    hint: 'Its id and its data directory are of no further use. To use this machine again: balsactl member add, then balsad with an empty data directory.',
  })

const replaced = (name: string, id: MemberId, dataDir: string, cause: BalsaError): BalsaError =>
  new BalsaError(
    'DISK_REPLACED',
    `the other members know ${name} (${formatId(id)}) with another data directory than ${dataDir}: this one lacks its votes and acknowledged writes`,
    {
      cause,
      hint: `Start it with its former data directory; if that is lost: balsactl member replace ${name}, then run the printed balsad command on an empty data directory. With openStore, call replaceMember and empty the directory.`,
    },
  )

/**
 * The reason why a member has stopped, with what to do about it where only the member can say that: the replica knows no names and no
 * directories.
 */
export function explained(reason: BalsaError, name: string, id: MemberId, dataDir: string): BalsaError {
  if (reason.code === 'REMOVED') return removed(name, id, reason)
  return reason.code === 'DISK_REPLACED' ? replaced(name, id, dataDir, reason) : reason
}

/**
 * Seals the fate of a member that reads its own removal, committed, in its log: after one more election time-out, in which a leader that
 * removed itself tells the others and whoever asked for it.
 */
export function watchRemoval(replica: Watched, fate: Fate, clock: Clock, electionTimeoutMs: number): void {
  let watching: Disposable | null = null
  replica.on('membership', ({ index, configuration }) => {
    watching?.[Symbol.dispose]()
    watching = null
    if (!configuration.removed.includes(replica.id)) return
    const check = (): void => {
      if (replica.status().commitIndex < index) return
      watching?.[Symbol.dispose]()
      watching = null
      clock.setTimer(electionTimeoutMs, () => fate.seal(new BalsaError('REMOVED', 'this member was removed from the cluster')))
    }
    watching = replica.on('commit', check)
    check()
  })
}

/** Writes may wait meanwhile, and whoever looks for the reason should find it. */
export function logOvergrown(logger: Logger, { sizeBytes, usedBytes, defragmented }: Overgrown): void {
  logger.warn({ sizeBytes, usedBytes }, 'the data file keeps growing although most of it is free: it is being defragmented')
  defragmented.then(
    () => logger.info({}, 'the defragmentation has ended'),
    (error: unknown) => logger.warn(errorFields(error), 'the data file was not defragmented'),
  )
}

const DIRECTORY_LOOK_MS = 1000

/**
 * Seals the fate of a member whose data directory is taken away. Files that are open take writes without a name, too: it would go on
 * acknowledging what no restart finds.
 */
export function watchDirectory(fileSystem: Pick<FileSystem, 'exists'>, directory: string, fate: Fate, clock: Clock): Timer {
  let isLooking = false
  const look = async (): Promise<void> => {
    isLooking = true
    // A disk that fails is told of by those who write.
    const isThere = await fileSystem.exists(`${directory}/${IDENTITY_NAME}`).catch(() => true)
    isLooking = false
    if (isThere) return
    const hint = 'If it was moved, start the member with the new path; if it is lost: balsactl member replace.'
    fate.seal(new BalsaError('DATA_DIRECTORY', `${directory} was removed, emptied or moved while the member ran`, { hint }))
  }
  return sweepEvery(clock, DIRECTORY_LOOK_MS, () => void (isLooking || look()))
}
