/** Starts the member of an embedded store, and waits until it can serve. */
import { DEFAULT_IDENTITY, soleMember, type TlsSource } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import { describePeer } from '@balsa/raft/internal'
import { Member, type MemberOptions } from '@balsa/server'
import { type EmbeddingOptions, IS_OUT_OF_SPACE } from '@balsa/server/internal'
import { withCredentials } from '../credentials.js'
import { findPlace } from '../peer-discovery.js'
import { errorsAsWarnings, type OpenContext, Opening, repairsAsWarnings } from './opening.js'
import { MAX_HISTORY_AGE_MS, type StoreSettings } from './store-options.js'

type CommonOptions = Omit<MemberOptions, 'name' | 'clusterId' | 'memberId' | 'members'> & { readonly signal: AbortSignal }

const FULL_DISK = {
  code: 'NO_SPACE',
  hint: 'Free space on that disk or raise its quota, then open the store again. No data is lost.',
} as const
const UNUSED = { host: '127.0.0.1', port: 0 }

export const startMember = (settings: StoreSettings, context: OpenContext, hooks: EmbeddingOptions = {}): Promise<Member> =>
  withCredentials(settings, context, (cluster, client) => start({ ...settings, cluster }, client, context, hooks))

async function start(
  settings: StoreSettings,
  source: TlsSource | undefined,
  context: OpenContext,
  hooks: EmbeddingOptions,
): Promise<Member> {
  const { logger, warn } = context
  const opening = new Opening('openStore', context, settings.openTimeoutMs)
  const { cluster, waitForDataDirMs = 0 } = settings
  const search = { kind: 'store', aloneAfterMs: Infinity, opening, logger, warn } as const
  const options: MemberOptions & EmbeddingOptions & Pick<StoreSettings, 'openTimeoutMs'> = {
    ...commonOptions(settings, context),
    ...soleMember(),
    ...hooks,
    maxHistoryAgeMs: MAX_HISTORY_AGE_MS,
    name: cluster?.own.name ?? DEFAULT_IDENTITY.name,
    clientTls: source === undefined ? null : { source, demandCertificate: true },
    waitForDataDirMs,
    openTimeoutMs: settings.openTimeoutMs,
    warn,
    findPlace: (ports) => findPlace(ports, cluster, search),
  }
  const member = await Member.start(options)
  try {
    await untilReady(member, opening)
    return member
  } catch (error) {
    await member.close().catch(() => undefined)
    throw (await member.stopped) ?? error
  }
}

function commonOptions({ dataDir, cluster, client, tuning }: StoreSettings, { signal, logger, warn }: OpenContext): CommonOptions {
  const fallback = cluster === null ? repairsAsWarnings(warn) : errorsAsWarnings(warn)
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
    peerTls: cluster?.certificates ?? null,
    ...(cluster === null ? {} : { advertisePeer: cluster.own.address, clusterToken: cluster.token }),
    ...(cluster?.secret === undefined ? {} : { peerSecret: cluster.secret, peerPreviousSecret: cluster.previousSecret }),
    ...(client === null ? {} : { advertiseClient: client.address }),
    logger: logger ?? fallback,
  }
}

/** Waits until the member is ready and, if it is joining, promoted. So once all instances are open, the cluster can survive a failure. */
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
    if (members.length === 1 && member[IS_OUT_OF_SPACE]) await opening.blocked(`the disk of ${member.dataDir} is full`, FULL_DISK)
    else if (leaderId !== null || members.length === 1) await opening.progressing(reason, firstReady)
    else await opening.blocked(missing.length === 0 ? reason : `no quorum; ${opening.obstacle?.reason ?? `missing ${missing.join(', ')}`}`)
  }
}
