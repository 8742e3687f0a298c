/** Whose data directory it is, or whose it becomes: decided once, when it is empty. */
import { lookup } from 'node:dns/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { crc32, NodeFileSystem, openDataDirectory, parseAddress } from '@balsa/host'
import {
  BalsaError,
  type FileSystem,
  findIdentity,
  foundingConfiguration,
  type Identity,
  type Member,
  type MemberId,
  messageOf,
  refoundStore,
  surveyStore,
} from '@balsa/raft'
import { formatId, type ServerConfig } from '@balsa/server'
import { identityMismatch, joinCluster, type JoinOptions } from './join.js'
import { refuseDataOfOthers } from '../open-storage.js'

export interface StartingPoint {
  readonly clusterId: number
  readonly memberId: MemberId
  /** What an empty directory begins with, and where else to look for members. */
  readonly members: readonly Member[]
}

export interface StartingPointOptions extends JoinOptions {
  readonly fileSystem?: FileSystem
  readonly resolve?: (host: string) => Promise<readonly string[]>
}

/** One a second: the DNS record of a new pod appears some time after the pod starts. */
const DNS_ATTEMPTS = 30

/**
 * A directory with an identity: that one, whatever the flags say. An empty one: the founding members, or with `--join` what the running
 * cluster says. Errors (fatal): CONFIG (nowhere to join, not listed, nobody reached), DATA_DIRECTORY (it is etcd's, or half restored),
 * IDENTITY_MISMATCH (the directory is of another cluster or an earlier member than the one to join), CORRUPT, IO_ERROR.
 */
export async function startingPoint(config: ServerConfig, options: StartingPointOptions): Promise<StartingPoint> {
  const { logger, fileSystem = new NodeFileSystem() } = options
  const stored = await findIdentity(fileSystem, config.dataDir, crc32)
  if (stored !== null) {
    if (config.join.length > 0) await checkSame(config, stored, options)
    if (await isFoundedAnew(config, stored, fileSystem)) {
      logger.info(
        { clusterId: formatId(config.clusterId) },
        'the earlier bootstrap never completed; bootstrapping again with the current flags',
      )
      return { clusterId: config.clusterId, memberId: config.memberId, members: config.members }
    }
    if (config.state === 'new' && config.clusterId !== stored.clusterId) {
      const fields = { clusterId: formatId(stored.clusterId), memberId: formatId(stored.memberId) }
      logger.info(fields, 'using the cluster and member ids from the data directory; the bootstrap flags are ignored')
    }
    return { clusterId: stored.clusterId, memberId: stored.memberId, members: config.members }
  }
  await refuseDataOfOthers(config.dataDir, fileSystem)
  if (config.state === 'existing') return { ...(await joinCluster(config, options)), members: [] }
  await requireListedHere(config, options)
  return { clusterId: config.clusterId, memberId: config.memberId, members: config.members }
}

/**
 * Whoever founds a cluster may have told its members different things at first, and corrects that. A member that has seen no term yet has
 * promised nothing to anybody, and goes by the new flags: else it would be of a cluster that nobody else is of, for ever.
 */
async function isFoundedAnew(config: ServerConfig, stored: Identity, fileSystem: FileSystem): Promise<boolean> {
  const { clusterId, memberId, members, dataDir } = config
  if (config.state !== 'new' || members.length < 2 || stored.memberId !== memberId || stored.clusterId === clusterId) return false
  // Of all others the log is read once, when they start.
  if ((await fileSystem.list(dataDir)).filter((name) => name.startsWith('wal-')).length > 1) return false
  const directory = await openDataDirectory(dataDir)
  try {
    const store = { fileSystem, directory: directory.path, crc32 }
    const { hardState, lastIndex, snapshotIndex, identity } = await surveyStore(store)
    if (hardState.term > 0 || lastIndex > 0 || snapshotIndex > 0) return false
    // The same as before: whoever has met this directory knows it again.
    const { incarnation } = identity
    await refoundStore({ ...store, identity: { clusterId, memberId }, incarnation, configuration: foundingConfiguration(members) })
    return true
  } finally {
    await directory.close()
  }
}

/** As in etcd, --initial-cluster may name this member's host differently from its advertised URL if both resolve to the same address. */
async function requireListedHere({ members, memberId, advertisePeer, name }: ServerConfig, options: StartingPointOptions): Promise<void> {
  const listed = members.find(({ id }) => id === memberId)?.address ?? advertisePeer
  if (listed === advertisePeer) return
  const { resolve = async (host) => (await lookup(host, { all: true })).map(({ address }) => address), pause = sleep } = options
  let cause = ''
  for (let attempt = 0; attempt < DNS_ATTEMPTS; attempt++) {
    try {
      const [ours = [], theirs = []] = await Promise.all([advertisePeer, listed].map((address) => resolve(parseAddress(address).host)))
      if (ours.some((address) => theirs.includes(address))) return
      cause = `they resolve to ${theirs.join(', ')} and ${ours.join(', ')}`
      break
    } catch (error) {
      cause = messageOf(error)
      options.logger.warn({ error: cause }, "cannot resolve this member's peer address; retrying")
      await pause(1000)
    }
  }
  throw new BalsaError('CONFIG', `--initial-cluster says ${name}=${listed}, but this member's peer address is ${advertisePeer}: ${cause}`, {
    hint: 'Make --name, --initial-advertise-peer-urls and --initial-cluster agree.',
  })
}

async function checkSame(config: ServerConfig, stored: Identity, options: StartingPointOptions): Promise<void> {
  const problem = await identityMismatch(config, stored, options)
  if (problem === null) return
  const owner = `member ${formatId(stored.memberId)} of cluster ${formatId(stored.clusterId)}`
  throw new BalsaError('IDENTITY_MISMATCH', `${config.dataDir} holds the data of ${owner}: ${problem}`, {
    hint: 'If that member was replaced or removed, empty the directory and start again. If not, correct --join, --name or --data-dir.',
  })
}
