import { parseDuration } from '@balsa/util/internal'
import { JWT_ALGORITHMS, type JwtSetting } from '../auth/jwt-tokens.js'
import { configError, quoted, type Settings } from './settings.js'

/** etcd's default lifetime for a JWT. etcd also uses it for --auth-token-ttl=0. */
const ETCD_TTL_MS = 300_000
const JWT_OPTIONS = ['sign-method', 'pub-key', 'priv-key', 'ttl']

export function readAuthToken(settings: Settings): { readonly tokenTtlMs?: number; readonly jwt?: JwtSetting } {
  const [type = 'simple', ...pairs] = settings.list('auth-token')
  if (type !== 'simple' && type !== 'jwt') throw settings.invalid('auth-token', 'simple, or jwt followed by its options')
  const options = new Map<string, string>()
  for (const pair of pairs) {
    const [name = '', ...value] = pair.split('=')
    if (type === 'jwt' && JWT_OPTIONS.includes(name)) options.set(name, value.join('='))
    else settings.warnings.push(`--auth-token: unknown option ${quoted(name)} is ignored`)
  }
  const hasTtl = settings.has('auth-token-ttl')
  if (type === 'simple') return hasTtl ? { tokenTtlMs: settings.integer('auth-token-ttl') * 1000 || ETCD_TTL_MS } : {}
  if (hasTtl) settings.warnings.push('--auth-token-ttl is ignored for JWT: use the ttl option of --auth-token')
  return readJwt(settings, options)
}

/** Validates the options of `--auth-token=jwt`. Throws CONFIG. */
function readJwt(settings: Settings, options: ReadonlyMap<string, string>): { readonly tokenTtlMs: number; readonly jwt: JwtSetting } {
  const algorithm = JWT_ALGORITHMS.find((name) => name === options.get('sign-method'))
  if (algorithm === undefined)
    throw configError(
      `--auth-token: sign-method must be one of ${JWT_ALGORITHMS.join(', ')}, not ${quoted(options.get('sign-method') ?? '')}`,
    )
  const ttl = options.get('ttl')
  const ttlMs = ttl === undefined ? ETCD_TTL_MS : parseDuration(ttl)
  if (ttlMs === null || ttlMs < 1000) throw configError(`--auth-token: ttl must be a duration of at least 1s, not ${quoted(ttl ?? '')}`)
  const [privateKeyFile, publicKeyFile] = [options.get('priv-key') || null, options.get('pub-key') || null]
  if (privateKeyFile === null && (publicKeyFile === null || algorithm.startsWith('HS')))
    throw configError(`--auth-token: sign-method ${algorithm} needs priv-key=FILE`)
  if (privateKeyFile === null) settings.warnings.push('--auth-token has no priv-key: this member verifies JWTs, but issues simple tokens')
  return { tokenTtlMs: ttlMs, jwt: { algorithm, privateKeyFile, publicKeyFile } }
}
