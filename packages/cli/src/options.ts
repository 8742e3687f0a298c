import { existsSync } from 'node:fs'
import type { Login } from '@balsa/client'
import type { Connect } from '@balsa/host/internal'
import type { LockLedger } from '@balsa/machine/internal'
import { parseDuration } from '@balsa/util/internal'
import { isFormat, type OutputFormat, OUTPUT_FORMATS } from './output.js'
import type { Io } from './io.js'
import { UsageError } from './text.js'

/** Paths of PEM files, with etcdctl's flag names. */
export interface TlsFlags {
  readonly cacert?: string | undefined
  readonly cert?: string | undefined
  readonly key?: string | undefined
}

/** The way to a single node that is open through its data directory. */
export interface DirectoryAccess {
  readonly connect: Connect
  /** What to give a client that needs `host:port`. `connect` ignores it. */
  readonly address: string
  readonly lockLedger: LockLedger
}

/** The raw values of the options that every command takes. */
export interface CommonFlags extends TlsFlags {
  readonly endpoints?: string
  readonly output?: string
  readonly timeout?: string
  readonly etcd?: boolean
  readonly user?: string
  readonly secretFile?: string
  readonly dotenv?: string
  /** Not a flag: `main` sets it once it has opened the directory that --endpoints names. */
  readonly directory?: DirectoryAccess
}

export interface CommonOptions {
  /** Each is `host:port`. With the etcd protocol, it may also be `https://host:port`. */
  readonly endpoints: readonly string[]
  /** Whether the native protocol uses TLS. */
  readonly secure: boolean
  readonly output: OutputFormat
  readonly timeoutMs: number
  /** The wire protocol. `etcd` works only with the commands that accept --etcd. */
  readonly protocol: 'balsa' | 'etcd'
  /** The credentials, or null if none were given. */
  readonly login: Login | null
  /** The TLS file names. The files have not been read yet. */
  readonly tls: TlsFlags
  /** Set if the only endpoint is a data directory. */
  readonly directory?: DirectoryAccess | undefined
  /** Set if the endpoints are peer ports. A file has not been read yet, and takes precedence over the variable. */
  readonly secret?: {
    readonly file: string | undefined
    readonly dotenv?: string | undefined
    readonly variable: string | undefined
    /** Prints only the first message that it gets. */
    readonly warnOnce: (message: string) => void
  }
}

const DEFAULT_ENDPOINT = '127.0.0.1:2379'
const DEFAULT_TIMEOUT = '5s'
/** Marks a peer port. BALSA_SECRET alone must not: an application's environment has it even if balsactl is used at a client port. */
const PEER_SCHEME = /(?<=^|,)\s*peer:\/\//gi
const MAX_WAIT = '60m'

/** Whether a flag names a file with the secret, which makes the endpoints peer ports. */
export const hasSecretFile = ({ secretFile, dotenv }: CommonFlags): boolean => (secretFile ?? dotenv) !== undefined

/** Returns the data directory that --endpoints names, or null if it lists addresses. No address has either form. */
export function directoryOf(flags: CommonFlags, io: Io): string | null {
  const given = flags.endpoints ?? variable(io, 'BALSA_ENDPOINTS') ?? DEFAULT_ENDPOINT
  if (/^(?:(?:\.{0,2}|[a-z]:)[\\/]|\.{1,2}$)/i.test(given)) return given
  return !given.includes(':') && existsSync(given) ? given : null
}

function directoryOptions(path: string, flags: CommonFlags): Pick<CommonOptions, 'endpoints' | 'secure' | 'login' | 'tls' | 'directory'> {
  if (hasSecretFile(flags) || (flags.user ?? flags.cacert ?? flags.cert ?? flags.key) !== undefined)
    throw new UsageError('a data directory gives its user all rights: omit --user, the secret and certificates')
  return { endpoints: [path], secure: false, login: null, tls: {}, directory: flags.directory }
}

/** Validates the common flags, or throws UsageError. `humanFormat` is the default format on a terminal. */
export function commonOptions(flags: CommonFlags, io: Io, humanFormat: OutputFormat = 'plain'): CommonOptions {
  const output = readOutput(flags.output, io.stdoutIsTerminal ? humanFormat : 'plain')
  const protocol = flags.etcd === true ? 'etcd' : 'balsa'
  const timeoutMs = readDuration(flags.timeout ?? DEFAULT_TIMEOUT)
  const path = directoryOf(flags, io)
  return { output, timeoutMs, protocol, ...(path === null ? addressOptions(flags, io) : directoryOptions(path, flags)) }
}

function addressOptions(flags: CommonFlags, io: Io): Omit<CommonOptions, 'output' | 'timeoutMs' | 'protocol'> {
  const given = flags.endpoints ?? io.environment['BALSA_ENDPOINTS'] ?? DEFAULT_ENDPOINT
  const endpoints = readEndpoints(given.replace(PEER_SCHEME, ''), flags.endpoints === undefined ? 'BALSA_ENDPOINTS' : '--endpoints')
  const { cacert, cert, key } = flags
  const tls = { cacert, cert, key }
  if (hasSecretFile(flags) || given.search(PEER_SCHEME) >= 0) {
    if ((flags.user ?? cacert ?? cert ?? key) !== undefined || endpoints.some(isSecure))
      throw new UsageError('a peer port takes only the secret, which gives all rights: omit --user, https:// and certificates')
    if (flags.secretFile !== undefined && flags.dotenv !== undefined) throw new UsageError('pass --secret-file or --dotenv, not both')
    let hasWarned = false
    const warnOnce = (message: string): void => {
      if (!hasWarned) io.err(`balsactl: ${message}\n`)
      hasWarned = true
    }
    const secret = { file: flags.secretFile, dotenv: flags.dotenv, variable: variable(io, 'BALSA_SECRET'), warnOnce }
    return { endpoints, secure: false, login: null, tls, secret }
  }
  const login = readLogin(flags.user, io)
  if (flags.etcd === true) return { endpoints, secure: false, login, tls }
  const secure = endpoints.filter(isSecure).length
  // Members report each other's addresses without a scheme, so one scheme must apply to all of them.
  if (secure > 0 && secure < endpoints.length) throw new UsageError('cannot mix https:// and plain endpoints')
  return {
    endpoints: endpoints.map((endpoint) => endpoint.replace(/^https:\/\//i, '')),
    secure: secure > 0,
    login,
    tls,
  }
}

function readOutput(text: string | undefined, fallback: OutputFormat): OutputFormat {
  const output = text?.toLowerCase() ?? fallback
  if (!isFormat(output)) throw new UsageError(`--output must be ${OUTPUT_FORMATS.join(', ')}, not ${JSON.stringify(output)}`)
  return output
}

/**
 * Parses `NAME:PASSWORD`. With only a name, the password comes from BALSA_PASSWORD, which other users of the machine cannot see. Throws
 * UsageError.
 */
export function readLogin(text: string | undefined, io: Pick<Io, 'environment'>, flag = '--user'): Login | null {
  const given = text ?? variable(io, 'BALSA_USER')
  if (given === undefined) return null
  const colon = given.indexOf(':')
  const user = colon < 0 ? given : given.slice(0, colon)
  const password = colon < 0 ? variable(io, 'BALSA_PASSWORD') : given.slice(colon + 1)
  if (user === '') throw new UsageError(`${flag}: the user name is empty`)
  if (password === undefined)
    throw new UsageError(`${flag} ${user}: the password is missing; set BALSA_PASSWORD, or use ${flag} ${user}:PASSWORD`)
  return { user, password }
}

/** Reads an environment variable without its trailing CR, which a shell leaves when it sources a file with CRLF line endings. */
export const variable = ({ environment }: Pick<Io, 'environment'>, name: string): string | undefined =>
  environment[name]?.replace(/\r$/, '')

const isSecure = (endpoint: string): boolean => /^https:/i.test(endpoint)

/** The endpoints as they are written on a command line. */
export const writtenEndpoints = (options: Pick<CommonOptions, 'endpoints' | 'secure' | 'secret'>): readonly string[] =>
  options.secret === undefined ? urlsOf(options) : options.endpoints.map((endpoint) => `peer://${endpoint}`)

/** The endpoints as the etcd client takes them. */
export const urlsOf = ({ endpoints, secure }: Pick<CommonOptions, 'endpoints' | 'secure'>): readonly string[] =>
  secure ? endpoints.map((endpoint) => `https://${endpoint}`) : endpoints

/** Parses a comma-separated list of endpoints, keeping any `https://` prefix. Throws a UsageError that names `source`. */
export function readEndpoints(text: string, source: string): readonly string[] {
  const endpoints = text.split(',').map((part) =>
    part
      .trim()
      .replace(/^http:\/\//i, '')
      .replace(/\/$/, ''),
  )
  for (const endpoint of endpoints) {
    const match = /^(?:https:\/\/)?(?:[\w.-]+|\[[0-9a-fA-F:.]+\]):(\d{1,5})$/i.exec(endpoint)
    const port = Number(match?.[1] ?? 0)
    if (port < 1 || port > 65_535)
      throw new UsageError(`${source}: ${JSON.stringify(endpoint)} is not host:port, for example ${DEFAULT_ENDPOINT}`)
  }
  return [...new Set(endpoints)]
}

/**
 * Parses a duration such as `500ms`, `1h30m` or `7d` into whole ms. A bare number is seconds. Throws UsageError if it is out of range.
 */
export function readDuration(text: string, flag = '--timeout', min = '1ms', max = MAX_WAIT): number {
  const ms = toMs(text)
  if (ms >= toMs(min) && ms <= toMs(max)) return ms
  throw new UsageError(`${flag} must be between ${min} and ${max}, such as ${min} or 5s, not ${JSON.stringify(text)}`)
}

const toMs = (text: string): number => parseDuration(/^[\d.]+$/.test(text) ? `${text}s` : text) ?? Number.NaN

/** Parses a lease's TTL into whole ms. The upper limit of almost 300 years is the same as etcd's. */
export const readTtl = (text: string, flag: string): number => readDuration(text, flag, '1s', '2500000h')
