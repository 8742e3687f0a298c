import { type AuthState, bytesEqual, type Credentials, type Guard, type Principal, type User } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import { randomBytes } from 'node:crypto'
import type { JwtTokens } from './jwt-tokens.js'
import { Passwords } from './passwords.js'
import { type Claim, fingerprintOf, isMemberProof, makeToken, memberProof, readToken, type TokenKey } from './tokens.js'

export interface DoorkeeperOptions {
  readonly guard: Guard
  readonly clusterId: number
  /** Default: a day. */
  readonly tokenTtlMs?: number | undefined
  /** A password login gets a JWT, and JWTs are accepted. */
  readonly jwtTokens?: JwtTokens | undefined
  /** Under which other members call this one. Default: none do. */
  readonly ownAddresses?: () => readonly string[]
  /** Resolves when this member knows every user that the cluster had when it was called, or cannot find out. Default: it always does. */
  readonly catchUp?: () => Promise<void>
  /** Since 1970, ms. Default: the system's clock. */
  readonly today?: () => number
}

/** A day: a new password or the end of the user voids it at once, so nobody has to log in again and again. */
const TOKEN_MS = 24 * 3_600_000
/** A use renews a token once this share of its lifetime has passed. */
const RENEWAL_SHARE = 1 / 24
/** Tokens that were used lately. */
const MAX_KNOWN = 10_000
/** Only `revisionAboveTokens` takes the auth revision this high. */
const RAISED_REVISIONS_FROM = 1e12

const unproved = (message: string): BalsaError =>
  new BalsaError('UNAUTHENTICATED', message, { hint: 'Log in again, with name and password.' })

/** Finds out who asks. What he may do, the guard of the state machine says. */
export class Doorkeeper {
  readonly passwords = new Passwords()
  readonly #options: DoorkeeperOptions
  /** With the ends that they have here. Those that were renewed last are behind. */
  readonly #known = new Map<string, Claim>()
  #secret: Uint8Array
  readonly #nonce = randomBytes(16).toString('base64url')
  /** Of connections on which another member has proved that it is one, with the secret of now: it says nothing to anybody else. */
  #memberPass: string
  readonly #forget: () => void

  constructor(options: DoorkeeperOptions) {
    this.#options = options
    this.#secret = options.guard.state.secret
    this.#memberPass = this.#passOfNow()
    this.#forget = options.guard.onChange(() => {
      const { secret } = options.guard.state
      if (!bytesEqual(secret, this.#secret)) this.#known.clear()
      this.#secret = secret
      this.#memberPass = this.#passOfNow()
    })
  }

  /** False: everybody may do everything, and nobody is asked. */
  get enabled(): boolean {
    return this.#options.guard.authorizer.enabled
  }

  /**
   * Answers a token; empty while nobody has to prove anything. `from`: the address of whoever logs in; `signal`: that he has gone. Rejects
   * with UNAUTHENTICATED, OVERLOADED, TOO_LARGE, ABORTED or STOPPED (refused).
   */
  async login({ user, password, token }: Credentials, challenge = '', from = '', signal?: AbortSignal): Promise<string> {
    // Whoever was just made a user, or has just set another password, may have done so at another member.
    if (user !== '' && !this.#isProof(token)) await this.catchUp()
    if (!this.enabled) return ''
    if (user === '') {
      const addresses = this.#options.ownAddresses?.() ?? []
      if (addresses.some((address) => isMemberProof(token, address, challenge, this.#key))) return this.#memberPass
      throw unproved('authentication failed: invalid member credentials')
    }
    if (token !== '') {
      if (this.principalOf(token) !== user) throw unproved('authentication failed: the token belongs to another user')
      return token
    }
    const hash = this.#options.guard.state.users.get(user)?.passwordHash ?? null
    if (!(await this.passwords.isRight({ user, password }, hash, from, signal)))
      throw unproved('authentication failed: invalid user name or password')
    const known = this.#options.guard.state.users.get(user)
    // Deleted or changed meanwhile.
    if (known === undefined || known.passwordHash !== hash) throw unproved('the password has just changed')
    const claim = this.#claimFor(user, known)
    return this.#options.jwtTokens?.sign(claim) ?? makeToken(claim, this.#key)
  }

  /**
   * The auth revision to skip to before a password changes or a user is deleted; null without JWTs. A JWT of etcd or of a release before
   * 0.3.0 is tied to a password only by its revision, which a restore may have put ahead of the cluster's. The time in milliseconds is
   * above every counted revision, and unlike a counter it is not rolled back by the next restore.
   */
  revisionAboveTokens(): number | null {
    return this.#options.jwtTokens === undefined ? null : Math.max(Math.floor(this.#now()), RAISED_REVISIONS_FROM)
  }

  /** Before somebody is refused: what he may do, and who he is, may have been said at another member a moment ago. */
  catchUp(): Promise<void> {
    return this.#options.catchUp?.() ?? Promise.resolve()
  }

  /** For the user that a certificate names, which the transport has checked; empty: it names none, or nobody is asked. */
  tokenOfCertificate(name: string): string {
    const user = this.#options.guard.state.users.get(name)
    return this.enabled && user !== undefined ? makeToken(this.#claimFor(name, user), this.#key) : ''
  }

  /** With which this member proves to the one at `address` that it is one. */
  memberCredentials(address: string, challenge: string): Credentials {
    return { user: '', password: '', token: memberProof(address, challenge, this.#key) }
  }

  /**
   * Throws UNAUTHENTICATED (refused). Each use renews a simple token at this member, much as in etcd: some clients log in
   * when they start, and never again. `mayHaveEnded`: says who it is even if it was not used for longer.
   */
  principalOf(token: string, mayHaveEnded = false): Principal {
    const { guard } = this.#options
    const now = this.#now()
    const known = this.#known.get(token)
    const claim = known ?? readToken(token, this.#key) ?? this.#options.jwtTokens?.read(token) ?? null
    if (claim === null) throw unproved('authentication failed: the token is invalid')
    const { user, endsMs, isJwt = false } = claim
    const hasEnded = endsMs < now
    // A lifetime that the operator has chosen has no exceptions.
    if (hasEnded && !(mayHaveEnded && this.#options.tokenTtlMs === undefined))
      throw unproved('authentication failed: the token has expired')
    if (!isForCurrentPassword(claim, guard.state)) throw unproved('authentication failed: the user was deleted or has a new password')
    const renewedMs = isJwt ? endsMs : now + this.#ttlMs
    if (!hasEnded && (known === undefined || renewedMs - endsMs >= this.#ttlMs * RENEWAL_SHARE))
      this.#remember(token, { ...claim, endsMs: Math.max(endsMs, renewedMs) })
    return user
  }

  /** Whether a connection on which this was proved may go on; empty: nothing was. */
  stillHolds(token: string): boolean {
    return !this.enabled || token === this.#memberPass || this.#isProof(token)
  }

  #remember(token: string, claim: Claim): void {
    this.#known.delete(token)
    this.#known.set(token, claim)
    if (this.#known.size <= MAX_KNOWN) return
    const [oldest = ''] = this.#known.keys()
    this.#known.delete(oldest)
  }

  #isProof(token: string): boolean {
    try {
      return this.principalOf(token) !== ''
    } catch {
      return false
    }
  }

  close(): Promise<void> {
    this.#forget()
    return this.passwords.close()
  }

  get #ttlMs(): number {
    return this.#options.tokenTtlMs ?? TOKEN_MS
  }

  #now(): number {
    return (this.#options.today ?? Date.now)()
  }

  /** As a proof for an address that nobody has. */
  #passOfNow(): string {
    return memberProof('', this.#nonce, this.#key)
  }

  get #key(): TokenKey {
    const { guard, clusterId } = this.#options
    return { secret: guard.state.secret, clusterId }
  }

  #claimFor(user: string, { passwordRevision, passwordHash }: User): Claim {
    return { user, passwordRevision, fingerprint: fingerprintOf(passwordHash), endsMs: this.#now() + this.#ttlMs }
  }
}

function isForCurrentPassword({ user: name, passwordRevision, fingerprint, isJwt = false }: Claim, state: AuthState): boolean {
  const user = state.users.get(name)
  if (user === undefined || (fingerprint !== undefined && fingerprint !== fingerprintOf(user.passwordHash))) return false
  if (!isJwt) return passwordRevision === user.passwordRevision
  // Another issuer may claim a revision that the cluster has not reached. Such a token must not outlive a password change.
  const isBounded = fingerprint === undefined && user.passwordRevision >= RAISED_REVISIONS_FROM && user.passwordHash.length > 0
  return passwordRevision >= user.passwordRevision && !(isBounded && passwordRevision > state.revision)
}
