/** Login tokens as JWTs with etcd's claims: `username`, `revision` (of the auth state) and `exp`. Balsa adds `fingerprint`. */
import { createPrivateKey, createPublicKey } from 'node:crypto'
import { normalizePem, readPemFile, readTlsFile } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import type { Claim } from './tokens.js'

export const JWT_ALGORITHMS = [
  'RS256',
  'RS384',
  'RS512',
  'PS256',
  'PS384',
  'PS512',
  'ES256',
  'ES384',
  'ES512',
  'EdDSA',
  'HS256',
  'HS384',
  'HS512',
] as const

export interface JwtSetting {
  readonly algorithm: (typeof JWT_ALGORITHMS)[number]
  /** The signing key, or the shared key for HMAC. If null, tokens are only verified. */
  readonly privateKeyFile: string | null
  /** If null, the public key is derived from the private key. */
  readonly publicKeyFile: string | null
}

export interface JwtTokens {
  /** Returns a signed JWT, or null without a private key. */
  sign(claim: Claim): string | null
  /** Returns the token's claim, or null if its signature or claims are invalid. The caller checks the expiry. */
  read(token: string): Claim | null
}

/** Reads the keys and checks that they work together. Throws CONFIG. */
export async function openJwtTokens(setting: JwtSetting): Promise<JwtTokens> {
  const { algorithm } = setting
  const { createSigner, createVerifier } = await import('fast-jwt')
  try {
    const { signing, verifying } = await readKeys(setting)
    const sign = signing === null ? null : createSigner({ key: signing, algorithm, noTimestamp: true })
    const verify = createVerifier({ key: verifying, algorithms: [algorithm], ignoreExpiration: true })
    const tokens: JwtTokens = {
      sign: ({ user, passwordRevision, endsMs, fingerprint }) =>
        sign?.({ username: user, revision: passwordRevision, exp: Math.ceil(endsMs / 1000), fingerprint }) ?? null,
      read: (token) => {
        try {
          return claimOf(verify(token) as Record<string, unknown>)
        } catch {
          return null
        }
      },
    }
    const probe = tokens.sign({ user: 'probe', passwordRevision: 0, endsMs: 1000 })
    if (probe !== null && tokens.read(probe) === null) throw new Error('pub-key does not belong to priv-key')
    return tokens
  } catch (cause) {
    const files = [setting.privateKeyFile, setting.publicKeyFile].filter((file) => file !== null).join(' and ')
    throw new BalsaError('CONFIG', `--auth-token: cannot use ${files} for ${algorithm}: ${messageOf(cause)}`, { cause })
  }
}

async function readKeys({ algorithm, privateKeyFile, publicKeyFile }: JwtSetting) {
  if (algorithm.startsWith('HS')) {
    const secret = await readTlsFile(privateKeyFile ?? '')
    if (secret.length === 0) throw new Error('the key is empty')
    return { signing: secret, verifying: secret }
  }
  const signing = privateKeyFile === null ? null : await readPemFile(privateKeyFile, 'PRIVATE KEY')
  const source = publicKeyFile === null ? (signing ?? '') : normalizePem(await readTlsFile(publicKeyFile))
  return {
    signing: signing === null ? null : createPrivateKey(signing).export({ type: 'pkcs8', format: 'pem' }),
    verifying: createPublicKey(source).export({ type: 'spki', format: 'pem' }),
  }
}

/** Converts a JWT payload to a claim, or null if it is invalid. The empty user name is invalid, because it stands for a member. */
const claimOf = ({ username, revision, exp, fingerprint }: Record<string, unknown>): Claim | null =>
  typeof username === 'string' && username !== '' && typeof revision === 'number' && typeof exp === 'number'
    ? {
        user: username,
        passwordRevision: revision,
        endsMs: exp * 1000,
        isJwt: true,
        ...(typeof fingerprint === 'string' ? { fingerprint } : {}),
      }
    : null
