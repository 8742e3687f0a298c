/** Manages an embedded member's certificates: reloads the files, warns before they expire, and mentions an expiry in errors. */
import { NodeClock } from '@balsa/host'
import {
  certificateFault,
  expiryNotice,
  isCertificateFailure,
  parseAddress,
  TlsFiles,
  type TlsSource,
  watchExpiry,
} from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import { type Cluster, configError } from './cluster-options.js'
import type { OpenContext } from './embedded/opening.js'
import { accessOf } from './peer-discovery.js'

type Given = Pick<Cluster, 'tls' | 'tlsFiles'>
type Context = Pick<OpenContext, 'logger' | 'warn'>
type Usage = Omit<Parameters<typeof certificateFault>[1], 'nowMs'>

const PROBE_TIMEOUT_MS = 500

/** Calls `start` with the cluster's and the client port's certificates, and watches them until the member stops. Throws CONFIG. */
export async function withCredentials<Member extends { readonly stopped: Promise<unknown> }>(
  given: { readonly cluster: Cluster | null; readonly client?: Given | null },
  context: Context,
  start: (cluster: Cluster | null, client: TlsSource | undefined) => Promise<Member>,
): Promise<Member> {
  const stops: (() => void)[] = []
  const stopAll = (): void => stops.forEach((stop) => stop())
  let cluster: Cluster | null = null
  try {
    if (given.cluster !== null) {
      const usage = { host: parseAddress(given.cluster.own.address).host, purposes: ['server', 'client'] } as const
      cluster = { ...given.cluster, certificates: await open('tls', given.cluster, usage, context, stops) }
    }
    const client = given.client ? await open('clientTls', given.client, { host: null, purposes: ['server'] }, context, stops) : undefined
    const member = await start(cluster, client)
    void member.stopped.then(stopAll, stopAll)
    return member
  } catch (error) {
    stopAll()
    throw await explained(error, cluster)
  }
}

async function open(
  option: string,
  { tls, tlsFiles }: Given,
  usage: Usage,
  { logger, warn }: Context,
  stops: (() => void)[],
): Promise<TlsSource | undefined> {
  const clock = new NodeClock()
  let source: TlsSource | undefined = tls && { current: tls, onChange: () => undefined }
  if (tlsFiles !== undefined) {
    const files = await TlsFiles.read(tlsFiles, (cert) => {
      const fault = certificateFault(cert, { ...usage, nowMs: Date.now() })
      if (fault !== null) throw configError(`${option}Files: ${tlsFiles.cert}: ${fault}`)
    })
    files.watch(clock, (failure) => {
      if (failure === null) logger?.info({ file: tlsFiles.cert }, 'reloaded the TLS files')
      else warn(`cannot reload the TLS files; keeping the previous ones: ${failure.message}`)
    })
    stops.push(() => files.close())
    source = files
  }
  if (source !== undefined) stops.push(watchExpiry(source, clock, (notice) => warn(`${tlsFiles?.cert ?? option}: ${notice}`)))
  return source
}

/**
 * Adds certificate failures to a DEADLINE error. A peer with an expired certificate looks the same as a peer that is down, so this tries
 * one more handshake with each peer to find out.
 */
async function explained(error: unknown, cluster: Cluster | null): Promise<unknown> {
  if (!(error instanceof BalsaError) || error.code !== 'DEADLINE' || cluster?.certificates === undefined) return error
  const port = accessOf(cluster).port(() => null)
  const peers = cluster.founding.filter(({ id }) => id !== cluster.own.id)
  const failures = await Promise.all(
    peers.map(({ name, address }) =>
      port.getMembers(address, PROBE_TIMEOUT_MS).then(
        () => null,
        (failure: unknown) => (failure instanceof Error && isCertificateFailure(failure.cause) ? `${name}: ${failure.message}` : null),
      ),
    ),
  )
  const reasons = [...failures, expiryNotice(cluster.certificates.current, Date.now())].filter((text) => text !== null)
  return reasons.length === 0
    ? error
    : new BalsaError('DEADLINE', [error.message, ...reasons].join('; '), { hint: error.hint, cause: error })
}
