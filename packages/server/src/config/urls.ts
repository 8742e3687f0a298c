import { canonicalHost, formatAddress, type ListenAddress, parseAddress } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import type { FlagName } from './flags.js'
import { configError, quoted, type Settings } from './settings.js'

export interface Url {
  readonly at: ListenAddress
  /** Whether the scheme uses TLS, or null if the URL has no scheme. */
  readonly tls: boolean | null
}

/** Parses a listen or advertise URL. `anyPort` allows port 0. Throws CONFIG. */
export function parseUrl(source: string, text: string, anyPort = false): Url {
  const [, scheme, rest = ''] = /^(https?|unixs?(?=:\/)):(?:\/\/)?(.*)$/i.exec(text) ?? []
  const tls = scheme === undefined ? null : /s$/i.test(scheme)
  try {
    if (/^unix/i.test(scheme ?? '')) {
      if (rest === '') throw configError(`${quoted(text)} has no socket path`, 'Write unix:///path/to/socket.')
      // In etcd, unix://host:port is a socket file of that name in the working directory.
      const named = /^[\w.-]+:[1-9]\d{0,3}$|^[\w.-]+:[1-5]\d{4}$/.test(rest) ? parseAddress(rest) : { host: 'localhost', port: 0 }
      return { at: { ...named, path: rest }, tls }
    }
    if (anyPort && /:0\/?$/.test(text)) return { at: { ...parseAddress(text.replace(/0\/?$/, '1')), port: 0 }, tls }
    return { at: parseAddress(text), tls }
  } catch (error) {
    if (!(error instanceof BalsaError)) throw error
    throw configError(`${source}: ${error.message}`, error.hint)
  }
}

export const readUrls = (settings: Settings, flag: FlagName): readonly Url[] =>
  settings.list(flag).map((text) => parseUrl(`--${flag}`, text, true))

/** Formats a URL. `tlsByDefault` selects the scheme if the URL was written without one. */
export const formatUrl = ({ at, tls }: Url, tlsByDefault = false): string =>
  `${at.path === undefined ? 'http' : 'unix'}${(tls ?? tlsByDefault) ? 's' : ''}://${at.path ?? formatAddress(at)}`

export const isWildcard = (host: string): boolean => ['0.0.0.0', '::'].includes(canonicalHost(host))

const boundHost = (host: string): string => (host.toLowerCase() === 'localhost' ? '127.0.0.1' : canonicalHost(host))

export const isSameAddress = (a: ListenAddress, b: ListenAddress): boolean =>
  a.path === b.path && a.port === b.port && boundHost(a.host) === boundHost(b.host)

/** Whether the two addresses conflict, so that a process cannot listen on both. */
export function overlaps(a: ListenAddress, b: ListenAddress): boolean {
  if (a.path !== undefined || b.path !== undefined) return a.path === b.path
  return a.port !== 0 && a.port === b.port && (isSameAddress(a, b) || isWildcard(a.host) || isWildcard(b.host))
}
