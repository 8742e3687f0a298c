/**
 * What proves to every member who somebody is, without asking for the password again: name, revision of the password and an end, with a
 * code that only members can make. Nothing is remembered for it. It is void with a new password, without its user, and when users are
 * switched off.
 */
import { createHash, createHmac, timingSafeEqual } from 'node:crypto'

export interface Claim {
  readonly user: string
  /** See `User`. */
  readonly passwordRevision: number
  /** See {@link fingerprintOf}. Absent in tokens of etcd and of releases before 0.3.0. */
  readonly fingerprint?: string | undefined
  /** By the clocks of the members, since 1970. */
  readonly endsMs: number
  /** Use does not extend a JWT, and its revision may be newer than the password. */
  readonly isJwt?: boolean
}

export interface TokenKey {
  readonly secret: Uint8Array
  /** A token of another cluster is none, even if a backup carried the secret there. */
  readonly clusterId: number
}

const PARTS = 4
const fingerprints = new WeakMap<Uint8Array, string>()

/**
 * 15 digits that tie a token to one password. The revision alone cannot, because a restored cluster uses revisions again. The hash is
 * salted, so the digits are of no use for guessing the password.
 */
export function fingerprintOf(passwordHash: Uint8Array): string {
  let digits = fingerprints.get(passwordHash)
  if (digits === undefined) {
    digits = String(createHash('sha256').update(passwordHash).digest().readUIntBE(0, 6)).padStart(15, '0')
    fingerprints.set(passwordHash, digits)
  }
  return digits
}

const codeOf = (what: 'token' | 'member', claim: string, { secret, clusterId }: TokenKey): string =>
  createHmac('sha256', secret).update(`balsa ${what}\0${clusterId}\0${claim}`).digest('base64url')

function isSame(given: string, expected: string): boolean {
  const [a, b] = [Buffer.from(given), Buffer.from(expected)]
  return a.length === b.length && timingSafeEqual(a, b)
}

/** Letters, digits, `-`, `_` and `.` alone: it goes into headers. */
export function makeToken({ user, passwordRevision, endsMs, fingerprint }: Claim, key: TokenKey): string {
  // Older members accept only four parts. They read the fingerprint as a fraction of a millisecond.
  const end = fingerprint === undefined ? endsMs : `${endsMs}${fingerprint}e-15`
  const claim = `${Buffer.from(user).toString('base64url')}.${passwordRevision}.${end}`
  return `${claim}.${codeOf('token', claim, key)}`
}

/** Null for what no member has made. */
export function readToken(token: string, key: TokenKey): Claim | null {
  const parts = token.split('.', PARTS + 1)
  const [user = '', passwordRevision, end = '', code = ''] = parts
  if (parts.length !== PARTS || key.secret.length === 0) return null
  if (user === '' || !isSame(code, codeOf('token', token.slice(0, token.length - code.length - 1), key))) return null
  const [, endsMs = end, fingerprint] = /^(\d+)(\d{15})e-15$/.exec(end) ?? []
  return {
    user: Buffer.from(user, 'base64url').toString(),
    passwordRevision: Number(passwordRevision),
    endsMs: Number(endsMs),
    fingerprint,
  }
}

/**
 * With which a member proves to another one that it is one. It is for a single connection, which the other one has made the challenge for,
 * and for the address that was called: whoever listens there in its place learns nothing that would be worth anything elsewhere.
 */
export const memberProof = (address: string, challenge: string, key: TokenKey): string => codeOf('member', `${address}\0${challenge}`, key)

export const isMemberProof = (proof: string, address: string, challenge: string, key: TokenKey): boolean =>
  key.secret.length > 0 && isSame(proof, memberProof(address, challenge, key))
