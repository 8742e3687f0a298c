import { formatAddress, isLocalListener, type Listener } from '@balsa/host/internal'
import type { ClientListener } from '../listener/client-port.js'
import type { FlagName } from './flags.js'
import { configError, type Settings } from './settings.js'
import { readTlsSetting, type TlsSetting } from './tls-flags.js'
import { formatUrl, isSameAddress, isWildcard, overlaps, readUrls, type Url } from './urls.js'

interface Listeners {
  readonly listenPeer: Listener
  readonly listenClient: ClientListener
  readonly morePeerListeners: readonly Listener[]
  readonly moreClientListeners: readonly ClientListener[]
  readonly clientTlsSetting: TlsSetting | null
  readonly peerTlsSetting: TlsSetting | null
}

interface ListenUrl extends Url {
  readonly flag: FlagName
  readonly alsoTls?: true
}

/** Reads and validates the listen flags and their TLS settings. Throws CONFIG. */
export function readListeners(settings: Settings, dataDir: string): Listeners {
  const read = (flag: FlagName): readonly ListenUrl[] => withoutCovered(readUrls(settings, flag)).map((url) => ({ ...url, flag }))
  const peers = read('listen-peer-urls')
  const clients = (['listen-client-urls', 'listen-client-http-urls', 'listen-metrics-urls'] as const).flatMap(read)
  const clientTlsSetting = readTlsSetting(settings, 'client', clients, dataDir)
  const peerTlsSetting = readTlsSetting(settings, 'peer', peers, dataDir)
  const [listenPeer, ...morePeerListeners] = withSharedPorts(peers).map((url) => listenerOf(settings, url, peerTlsSetting))
  const [listenClient, ...moreClientListeners] = withSharedPorts(clients).map((url) => listenerOf(settings, url, clientTlsSetting))
  if (listenPeer === undefined) throw settings.invalid('listen-peer-urls', 'at least one URL')
  if (listenClient === undefined || listenClient.serves !== undefined) throw settings.invalid('listen-client-urls', 'at least one URL')
  requireDistinct(withSharedPorts([...peers, ...clients]))
  const needsInsecure = (urls: readonly ListenUrl[], tls: TlsSetting | null): boolean =>
    withSharedPorts(urls).some((url) => url.flag !== 'listen-metrics-urls' && isOpen(settings, url, tls))
  if (settings.boolean('insecure') && !needsInsecure(peers, peerTlsSetting) && !needsInsecure(clients, clientTlsSetting))
    settings.warnings.push('--insecure is not needed by any listener: remove it')
  return { listenPeer, listenClient, morePeerListeners, moreClientListeners, clientTlsSetting, peerTlsSetting }
}

/** Drops each URL whose address another URL already covers. For example, 0.0.0.0 covers 127.0.0.1, which covers localhost. */
function withoutCovered(urls: readonly Url[]): readonly Url[] {
  const widestFirst = urls.toSorted((a, b) => Number(isWildcard(b.at.host)) - Number(isWildcard(a.at.host)))
  return urls.filter((url) => (widestFirst.find((other) => other.tls === url.tls && overlaps(other.at, url.at)) ?? url) === url)
}

/** If a flag lists one address as both http and https, keeps only the http URL and sets `alsoTls`. Plain-listener checks then apply. */
function withSharedPorts(urls: readonly ListenUrl[]): readonly ListenUrl[] {
  return urls.flatMap((url): readonly ListenUrl[] => {
    const isOtherScheme = ({ flag, at, tls }: ListenUrl): boolean =>
      flag === url.flag && (tls === true) !== (url.tls === true) && overlaps(at, url.at) && isSameAddress(at, url.at)
    if (!urls.some(isOtherScheme)) return [url]
    return url.tls === true ? [] : [{ ...url, alsoTls: true }]
  })
}

/** Whether a listener is not on loopback, and has no authentication. */
function isOpen(settings: Settings, url: ListenUrl, tls: TlsSetting | null): boolean {
  const isPeer = url.flag === 'listen-peer-urls'
  const isAuthenticated = (url.tls === true && tls?.demandCertificate === true) || (isPeer && settings.path('peer-secret-file') !== null)
  return !isAuthenticated && !isLocalListener(url.at)
}

function listenerOf(settings: Settings, url: ListenUrl, tls: TlsSetting | null): ClientListener {
  const { at, flag } = url
  if (isOpen(settings, url, tls)) checkOpenListener(settings, url)
  return {
    ...at,
    ...(isWildcard(at.host) ? { dualStack: true } : {}),
    ...(tls !== null && url.tls !== true ? { plain: true } : {}),
    ...(url.alsoTls ? { alsoTls: true } : {}),
    ...(flag === 'listen-client-http-urls' ? { serves: 'http' } : {}),
    ...(flag === 'listen-metrics-urls' ? { serves: 'metrics' } : {}),
  }
}

/** Warns about or refuses a non-loopback listener that has no authentication. */
function checkOpenListener(settings: Settings, url: ListenUrl): void {
  const listener = `--${url.flag} ${formatUrl(url)}`
  if (url.flag === 'listen-metrics-urls') settings.warnings.push(`${listener} serves metrics and health checks to anyone who reaches it`)
  else if (settings.boolean('insecure')) settings.warnings.push(`--insecure leaves ${listener} open: it requires no certificate or secret`)
  else {
    const remedy =
      url.flag === 'listen-peer-urls' ? '--peer-secret-file or https with --peer-trusted-ca-file' : 'https with --client-cert-auth'
    throw configError(
      `${listener} is not a loopback address and has no authentication: anyone who reaches it could read and write all data`,
      `Listen on 127.0.0.1, use ${remedy}, or pass --insecure if the network is private.`,
    )
  }
}

function requireDistinct(urls: readonly ListenUrl[]): void {
  for (const [index, { at, flag }] of urls.entries()) {
    const other = urls.slice(0, index).find((earlier) => overlaps(earlier.at, at))
    if (other === undefined) continue
    const which = other.flag === flag ? `two URLs of --${flag}` : `--${other.flag} and --${flag}`
    throw configError(`${which} are both ${at.path ?? formatAddress(other.at)}: they need different ports`)
  }
}

/** Reads the advertised client URLs. `advertiseClient` is the address used in redirects, and is empty if there are only Unix sockets. */
export function readAdvertisedClient(settings: Settings): {
  readonly advertiseClient: string
  readonly advertiseClientUrls: readonly string[]
} {
  const listened = readUrls(settings, 'listen-client-urls')
  const given = readUrls(settings, 'advertise-client-urls')
  const unroutable = listened.find(({ at }) => at.path === undefined && (isWildcard(at.host) || at.port === 0))
  if (given.length === 0 && unroutable !== undefined) {
    const cause = unroutable.at.port === 0 ? 'uses port 0' : 'listens on all addresses'
    throw configError(`--listen-client-urls ${formatUrl(unroutable)} ${cause}: set --advertise-client-urls to the URL that clients use`)
  }
  const rank = ({ at }: Url): number => Number(isLocalListener(at)) + Number(at.path !== undefined)
  const urls = (given.length > 0 ? given : listened).toSorted((a, b) => rank(a) - rank(b))
  for (const url of urls) {
    const start = `--advertise-client-urls ${formatUrl(url)}`
    if (isWildcard(url.at.host)) settings.warnings.push(`${start} names no host: clients that read the member list cannot use it`)
    if (url.tls !== null && !listened.some(({ tls }) => (tls ?? false) === url.tls))
      settings.warnings.push(`${start} has a different scheme than --listen-client-urls: this works only behind a proxy`)
  }
  const main = urls.find(({ at }) => at.path === undefined && at.port !== 0)
  return {
    advertiseClient: main === undefined ? '' : formatAddress(main.at),
    advertiseClientUrls: urls.map((url) => formatUrl(url, listened[0]?.tls === true)),
  }
}
