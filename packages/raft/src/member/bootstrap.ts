/**
 * Determines the cluster id and member id of a data directory. A directory that has seen an election keeps its stored identity. For any
 * other, the peers are probed first. Nothing is written before the decision, so wrong options can simply be corrected. The caller
 * holds the directory's lock.
 */
import { BalsaError, invariant } from '@balsa/util/internal'
import { dumpLog } from '../log/dump-log.js'
import { DEFAULT_SEGMENT_BYTES, createLog } from '../log/durable-storage.js'
import { findIdentity, homeOf, makeHome, type StoredIdentity, writeIdentity } from '../log/identity-file.js'
import { SparePool } from '../log/spare-pool.js'
import { type StoreOptions, surveyStore } from '../log/survey.js'
import { findLogDirectory } from '../log/wal-directory.js'
import type { Clock } from '../ports/clock.js'
import { forgetPositions } from '../repair/peer-positions.js'
import { type Configuration, formatId, foundingConfiguration, type Member } from '../base/types.js'
import {
  type Decision,
  decide,
  decideDeferred,
  decideOrDefer,
  type Peer,
  type StartingPoint,
  type StartPlan,
  votersBeyondList,
} from './bootstrap-decision.js'
import { describePeer, type PeerState } from './cluster-view.js'
import { requireKind } from './directory-kind.js'
import type { Discovery, ListedPeer, MemberLogger } from './options.js'
import { refuseForeignData, refuseUnlistedGroups } from './ownership.js'
import { awaitDecision } from './probe-loop.js'
import { forgetRivals, hasLeftRival, recordedRivals, rivalError } from './rival-record.js'

export interface BootstrapOptions extends StartPlan, StoreOptions {
  readonly clock: Clock
  readonly logger: Pick<MemberLogger, 'info'>
  /** The members to probe. */
  readonly peers: readonly Pick<Member, 'name' | 'address'>[]
  /** Asks a peer for its state. Applies its own timeout, and never rejects. */
  probe(address: string): Promise<PeerState>
  /** Tells peers that this member is undecided, until the returned function is called. */
  answerProbes?(): Promise<() => Promise<void>>
  readonly announceData?: Discovery['announceData']
  /** Called repeatedly while there is no decision. Throws to give up. */
  onWaiting?(reason: string): void
  /** Warns that the cluster is bootstrapped without all members. Default: write to the logger. */
  readonly warn?: ((message: string) => void) | undefined
  /**
   * Lets the member start before the wait for all members is over: their program or script may be starting them in turn.
   * When this is called, the member must send nothing until `awaitMembers` has ended that wait.
   */
  readonly onWaitDeferred?: (() => void) | undefined
}

/** After a stop caused by a second cluster, how long startup waits for that cluster's members to report that they have left it. */
const RIVAL_WAIT_MS = 10_000

/** @throws DATA_DIRECTORY, CONFIG, DISK_REPLACED, REMOVED, IDENTITY_MISMATCH, CORRUPT (the identity file), or what `onWaiting` throws. */
export async function findStartingPoint(options: BootstrapOptions): Promise<StartingPoint> {
  const { initial, peers } = options
  const stopAnnouncing = peers.length > 0 ? await options.announceData?.() : undefined
  try {
    const found = await fromDirectory(options)
    if (found !== null) return found
  } finally {
    await stopAnnouncing?.()
  }
  await refuseForeignData(options)
  const point = peers.length === 0 && !options.joins ? initial : await discover(options)
  if (options.kind === 'host' && point.members.length > 0) await refuseUnlistedGroups(options)
  return point
}

/** Returns the starting point for an existing data directory, or null if the directory has no identity file. */
async function fromDirectory(options: BootstrapOptions): Promise<StartingPoint | null> {
  const { fileSystem, directory, crc32, kind, initial, peers } = options
  const stored = await findIdentity(fileSystem, directory, crc32)
  if (stored === null) return null
  await requireRivalsGone(options, stored)
  const unused = peers.length === 0 ? null : await unusedConfiguration(options, stored)
  if (unused !== null) await requireKind(options, stored, kind)
  const corrected = unused === null ? null : await reconsider(options, stored, unused)
  if (unused !== null && !options.joins && (corrected ?? unused).members.length > 0) options.onWaitDeferred?.()
  return corrected ?? { clusterId: stored.clusterId, memberId: stored.memberId, members: initial.members }
}

/** Waits until each peer that was recorded in another cluster has reported that it left it. Throws IDENTITY_MISMATCH otherwise. */
async function requireRivalsGone(options: BootstrapOptions, stored: StoredIdentity): Promise<void> {
  const { name, directory } = options
  const rivals = await recordedRivals(options, stored, options.peers)
  if (rivals.length === 0) return
  // One report suffices, because a peer closes its port for a moment when it joins.
  const gone = new Set<string>()
  const remainingOf = <Listed extends ListedPeer>(peers: readonly Listed[]) => peers.filter(({ address }) => !gone.has(address))
  try {
    const { error } = await awaitDecision({ ...options, peers: rivals }, (peers) => {
      for (const { address, state } of peers) if (state !== null && hasLeftRival(stored, name, state)) gone.add(address)
      return decideOnRivals(directory, remainingOf(peers))
    })
    if (error !== null) throw error
  } catch (error) {
    throw error instanceof BalsaError && error.code === 'DEADLINE' ? rivalError(directory, remainingOf(rivals), 'ran') : error
  }
  await forgetRivals(options)
}

function decideOnRivals(directory: string, remaining: readonly Peer[]) {
  const reason = `another cluster ran at ${remaining.map(describePeer).join(', ')}`
  if (remaining.length === 0) return { error: null, afterMs: 0, reason }
  const runs = remaining.some(({ state }) => state?.type === 'running') && remaining.every(({ state }) => state !== null)
  return { error: rivalError(directory, remaining, runs ? 'runs' : 'ran'), afterMs: runs ? 0 : RIVAL_WAIT_MS, reason }
}

async function discover(options: BootstrapOptions): Promise<StartingPoint> {
  const { logger, replacementId, onWaitDeferred } = options
  const stopAnswering = await options.answerProbes?.()
  const decideOn = onWaitDeferred === undefined ? decide : decideOrDefer
  let decision: Decision
  try {
    const follow = (listed: readonly Peer[]) => (replacementId === undefined ? [] : votersBeyondList(options, listed))
    decision = await awaitDecision({ ...options, follow }, (peers) => decideOn(options, peers))
  } finally {
    await stopAnswering?.()
  }
  const { outcome, unheard, isDeferred } = decision
  if (outcome instanceof BalsaError) throw outcome
  assertStartingPoint(options, outcome)
  if (isDeferred === true) onWaitDeferred?.()
  if (outcome.memberId === replacementId) warn(options, `${options.name} has no data: asking the cluster to replace it`)
  if (outcome.members.length === 0)
    logger.info({ clusterId: formatId(outcome.clusterId), memberId: formatId(outcome.memberId) }, 'joining the cluster')
  if (unheard !== undefined) warnOfUnheard(options, unheard)
  return outcome
}

/** A wrong starting point would begin a second history, or let a member without data vote. */
function assertStartingPoint({ initial, replacementId }: StartPlan, { clusterId, memberId, members }: StartingPoint): void {
  if (members.length === 0) return
  invariant(memberId !== replacementId, 'a replacement starts without a configuration')
  invariant(clusterId === initial.clusterId && memberId === initial.memberId, 'a member bootstraps only the cluster of its own list')
}

function warn(options: BootstrapOptions, message: string): void {
  if (options.warn === undefined) options.logger.info({}, message)
  else options.warn(message)
}

function warnOfUnheard(options: BootstrapOptions, unheard: readonly Peer[]): void {
  const risk = 'if the cluster already exists there, this starts a second, empty history'
  warn(options, `bootstrapping a new cluster without having heard from ${unheard.map(describePeer).join(', ')}: ${risk}`)
}

/**
 * Continues a deferred wait for all members (see `onWaitDeferred`). Resolves when it is over, or once `isStopped`.
 * @throws CONFIG or DISK_REPLACED, if a listed peer runs another cluster that this member cannot join.
 */
export async function awaitMembers(options: BootstrapOptions, isStopped: () => boolean): Promise<void> {
  const stopped: Decision = { outcome: options.initial, afterMs: 0, reason: 'stopped' }
  const decision = await awaitDecision(options, (peers) => (isStopped() ? stopped : decideDeferred(options, peers)))
  if (decision.outcome instanceof BalsaError) throw decision.outcome
}

/** Returns the configuration of an unused directory, which has no term, vote, entry or snapshot. Null if the directory has been used. */
async function unusedConfiguration(store: StoreOptions, stored: StoredIdentity): Promise<Configuration | null> {
  const { fileSystem, directory, crc32 } = store
  if (stored.repair !== undefined) return null
  try {
    // Check the first records first: they show that a log has been used without reading all of it.
    for await (const found of dumpLog(fileSystem, await findLogDirectory(fileSystem, homeOf(directory, stored.home), stored), crc32)) {
      if (found.type === 'record' && found.record.type !== 'head') return null
    }
    const { hardState, lastIndex, snapshotIndex, configuration } = await surveyStore(store)
    return hardState.term === 0 && lastIndex === 0 && snapshotIndex === 0 ? configuration : null
  } catch (error) {
    // Opening the log will report or repair the error.
    if (error instanceof BalsaError) return null
    throw error
  }
}

/** Replaces an unused directory's identity with the one that the current options and peers imply, e.g. after a mistyped member list. */
async function reconsider(options: BootstrapOptions, stored: StoredIdentity, unused: Configuration): Promise<StartingPoint | null> {
  const logged = unused.members.find(({ id }) => id === stored.memberId)
  if (logged !== undefined && logged.name !== options.name) return null
  const peers = await Promise.all(options.peers.map(async (peer) => ({ ...peer, state: await options.probe(peer.address) })))
  const { outcome, afterMs } = decide({ ...options, aloneAfterMs: Infinity }, peers)
  // Keep the stored identity instead of failing. Only the handshake can tell whether the peers know this directory or a different one.
  if (outcome instanceof BalsaError) return null
  // A directory that was created to join must not turn into a new cluster because its peers are down.
  if (afterMs > 0 && (options.joins || logged === undefined || options.replacementId !== undefined)) return null
  if (outcome.clusterId === stored.clusterId && outcome.memberId === stored.memberId) return null
  assertStartingPoint(options, outcome)
  await replaceLog(options, stored, outcome)
  const fields = { clusterId: formatId(outcome.clusterId), memberId: formatId(outcome.memberId) }
  options.logger.info(fields, 'the earlier bootstrap never completed; starting again with the current options')
  return outcome
}

/** Writes an empty log in a new folder. Replacing the identity file switches to it atomically. */
async function replaceLog(store: StoreOptions, stored: StoredIdentity, { members, ...identity }: StartingPoint): Promise<void> {
  const { fileSystem, crc32 } = store
  // Keep the incarnation, so that peers that have already seen this directory recognize it.
  const { incarnation } = stored
  const home = stored.home + 1
  const directory = await makeHome(fileSystem, store.directory, home)
  const segmentBytes = DEFAULT_SEGMENT_BYTES
  const spares = new SparePool(fileSystem, directory, segmentBytes)
  const baseConfiguration = (): Configuration => foundingConfiguration(members)
  const { writer } = await createLog({ fileSystem, directory, crc32, identity, incarnation, segmentBytes, spares, baseConfiguration })
  await writer.close()
  await forgetPositions(store)
  await writeIdentity(fileSystem, store.directory, { ...identity, incarnation, home }, crc32)
}
