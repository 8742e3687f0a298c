/** Starts the member of an embedded store, and waits until it can serve. */
import { crc32, NodeFileSystem, openDataDirectory, type TlsOptions, type TlsSource } from '@balsa/host'
import { BalsaError, type Configuration, findIdentity, type Identity, type MemberId, type MembershipChange, surveyStore } from '@balsa/raft'
import { DEFAULT_IDENTITY, Member, type MemberOptions, SILENT_LOGGER, soleMember } from '@balsa/server'
import type { Cluster } from '../cluster-options.js'
import { addressKeeperOf } from '../daemon/address-keeper.js'
import { refuseDataOfOthers } from '../open-storage.js'
import { describePeer, discover, runningPeers } from './discovery.js'
import { changeMembership } from './management.js'
import { type OpenContext, Opening } from './opening.js'
import type { StoreSettings } from './store-options.js'

type CommonOptions = Omit<MemberOptions, 'name' | 'clusterId' | 'memberId' | 'members'> & { readonly signal: AbortSignal }

const UNUSED = { host: '127.0.0.1', port: 0 }
const GROW_TIMEOUT_MS = 30_000

export async function startMember(settings: StoreSettings, context: OpenContext): Promise<Member> {
  const { cluster, client } = settings
  const opening = new Opening(context, settings.openTimeoutMs)
  const stored = await storedIdentity(settings.dataDir, context)
  const common = commonOptions(settings, context)
  const member = await (cluster === null ? startSingle(common, stored) : startClustered(common, stored, cluster, opening))
  try {
    await untilReady(member, opening)
    if (cluster === null) return member
    await growSingleNode(member, cluster)
    const own = { name: cluster.own.name, advertisePeer: cluster.own.address, advertiseClient: client?.address ?? '' }
    const keeper = addressKeeperOf(member, own, context.logger ?? SILENT_LOGGER)
    void member.stopped.then(() => keeper.stop())
    void keeper.run()
    return member
  } catch (error) {
    await member.close().catch(() => undefined)
    throw (await member.stopped) ?? error
  }
}

/** Takes the lock briefly, so that an unusable directory is reported before any wait for peers. */
async function storedIdentity(dataDir: string, { logger, warn }: OpenContext): Promise<Identity | null> {
  const fileSystem = new NodeFileSystem()
  // With a logger, the member reports the same warnings.
  const directory = await openDataDirectory(dataDir, { onWarning: logger === undefined ? warn : () => undefined })
  try {
    const stored = await findIdentity(fileSystem, directory.path, crc32)
    if (stored !== null) return { clusterId: stored.clusterId, memberId: stored.memberId }
    await refuseDataOfOthers(directory.path, fileSystem)
    return null
  } finally {
    await directory.close()
  }
}

const fixed = (current: Required<TlsOptions>): TlsSource => ({ current, onChange: () => undefined })

function commonOptions({ dataDir, cluster, client, tuning }: StoreSettings, { signal, logger, warn }: OpenContext): CommonOptions {
  // A corrupt cluster member may wait long for its peers, which must not happen silently.
  const fallback =
    cluster === null
      ? SILENT_LOGGER
      : { ...SILENT_LOGGER, error: (fields: object, message: string) => warn(`${message} ${JSON.stringify(fields)}`) }
  const withoutClients = cluster === null ? 'none' : 'peer'
  const withClients = cluster === null ? 'client' : 'all'
  return {
    ...tuning,
    dataDir,
    signal,
    ports: client === null ? withoutClients : withClients,
    listenPeer: cluster?.listen ?? UNUSED,
    listenClient: client?.listen ?? UNUSED,
    // Polling would take CPU time from the application.
    busyPolling: false,
    peerTls: cluster?.tls === undefined ? null : fixed(cluster.tls),
    clientTls: client?.tls === undefined ? null : { source: fixed(client.tls), demandCertificate: true },
    ...(cluster === null ? {} : { advertisePeer: cluster.own.address }),
    ...(cluster?.secret === undefined ? {} : { peerSecret: cluster.secret }),
    ...(client === null ? {} : { advertiseClient: client.address }),
    logger: logger ?? fallback,
  }
}

const isMismatch = (error: unknown): boolean => error instanceof BalsaError && error.code === 'IDENTITY_MISMATCH'

/** A single node has the name and identity of a `balsad` with default flags. */
async function startSingle(common: CommonOptions, stored: Identity | null): Promise<Member> {
  const { dataDir } = common
  const member = await Member.start({ ...common, ...soleMember(), ...stored, name: DEFAULT_IDENTITY.name }).catch(
    async (error: unknown) => {
      if (!isMismatch(error)) throw error
      const { configuration, identity } = await surveyStore({ fileSystem: new NodeFileSystem(), directory: dataDir, crc32 })
      throw belongsToCluster(dataDir, identity.memberId, configuration)
    },
  )
  const { id, configuration } = member.replica.status()
  const voters = [...configuration.voters, ...configuration.votersOutgoing]
  if (voters.length > 0 && voters.every((voter) => voter === id)) return member
  await member.close()
  throw belongsToCluster(dataDir, id, configuration)
}

function belongsToCluster(dataDir: string, id: MemberId, { members }: Configuration): BalsaError {
  const name = members.find((member) => member.id === id)?.name ?? ''
  const peers = members.filter((member) => member.id !== id).map(describePeer)
  const listed = JSON.stringify(Object.fromEntries(members.map((member) => [member.name, member.address])))
  const cluster = peers.length === 0 ? 'a cluster' : `a cluster with ${peers.join(', ')}`
  return new BalsaError('IDENTITY_MISMATCH', `openStore: ${dataDir} is not a single node but member ${name} of ${cluster}`, {
    hint: `Open it with id: ${JSON.stringify(name)}, members: ${listed}. If the others are lost, run balsactl recover.`,
  })
}

async function startClustered(common: CommonOptions, stored: Identity | null, cluster: Cluster, opening: Opening): Promise<Member> {
  const start = stored === null ? await discover(cluster, opening) : { ...stored, members: cluster.founding }
  try {
    return await Member.start({ ...common, ...start, name: cluster.own.name })
  } catch (error) {
    if (!isMismatch(error)) throw error
    // A single node keeps the default name until it has grown.
    return Member.start({ ...common, ...start, name: DEFAULT_IDENTITY.name }).catch((second: unknown) => {
      throw isMismatch(second) ? error : second
    })
  }
}

/** A joining member also waits for its promotion, so that the cluster tolerates a failure once all instances have opened. */
async function untilReady(member: Member, opening: Opening): Promise<void> {
  let hasStopped = false
  void member.stopped.then(() => (hasStopped = true))
  let firstReady: Promise<void> | undefined = member.whenReady().then(() => (firstReady = undefined))
  for (;;) {
    if (hasStopped) throw new BalsaError('STOPPED', 'the member stopped while the store was opening')
    const { id, leaderId, configuration } = member.replica.status()
    const { members, joining, votersOutgoing } = configuration
    const { ready, reason } = member.readiness
    if (ready && votersOutgoing.length === 0 && joining.every((entry) => entry.id !== id)) return
    const missing = members.filter((peer) => peer.id !== id && !member.isConnected(peer.id)).map(describePeer)
    if (leaderId !== null || members.length === 1) await opening.progressing(reason, firstReady)
    else await opening.blocked(missing.length === 0 ? reason : `no quorum; missing ${missing.join(', ')}`)
  }
}

/** Turns a node that has always been alone into the listed cluster, in one membership change. The others join as learners first. */
async function growSingleNode(member: Member, cluster: Cluster): Promise<void> {
  const { id, configuration } = member.replica.status()
  const { own, founding } = cluster
  if (configuration.members.length > 1 || configuration.removed.length > 0) return
  const others = founding.filter(({ name }) => name !== own.name)
  if (others.length === 0) return
  // This member already answers probes, so of two single nodes that start together at least one sees the other.
  const rivals = await runningPeers(cluster)
  if (rivals.length > 0) {
    const message = `openStore: cannot grow the single node in ${member.dataDir}: another store runs at ${rivals.map(describePeer).join(', ')}`
    throw new BalsaError('IDENTITY_MISMATCH', message, {
      hint: 'Only one instance can bring data. Stop all, keep the directory you want, give the others empty ones, and start that instance first.',
    })
  }
  const additions = others.map((other): MembershipChange => ({ type: 'add', member: other, promote: true, witness: false }))
  await changeMembership(member, [{ type: 'update', member: { ...own, id } }, ...additions], { timeoutMs: GROW_TIMEOUT_MS })
}
