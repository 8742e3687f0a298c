/** What the session stores read and change in a session, as an object of its library or as stored JSON. */

/** The part of a session that the stores read. */
export interface StoredSession {
  /** The session expires when its cookie does. */
  readonly cookie?: { readonly expires?: Date | string | null | undefined } | undefined
}

/** Before version 10, @fastify/session stores `maxAge` in place of `originalMaxAge`, and a copy of the date as the session's `expires`. */
type CookieJson = StoredSession['cookie'] & Partial<Record<'originalMaxAge' | 'maxAge', number | null>>

export const parseSession = (json: string): StoredSession => (JSON.parse(json) as StoredSession | null) ?? {}

/** Returns the Unix time in ms at which the cookie expires, or null if it has no expiry. */
export const expiryOf = ({ cookie }: StoredSession): number | null => (cookie?.expires ? new Date(cookie.expires).getTime() : null)

function cookieOf(session: StoredSession): CookieJson {
  const cookie = session.cookie as (CookieJson & { toJSON?: () => CookieJson }) | undefined
  return cookie?.toJSON?.() ?? cookie ?? {}
}

/** Returns the time that each request gives the session, or 0 if its date stays. */
export function lifetimeOf(session: StoredSession, defaultTtlMs: number): number {
  const { originalMaxAge, maxAge } = cookieOf(session)
  return session.cookie?.expires ? Math.max(0, Number(originalMaxAge ?? maxAge) || 0) : defaultTtlMs
}

/** Such a cookie gets a new date in each request. Early versions of @fastify/session can send the stored one to the browser. */
export const hasOriginalMaxAge = (session: StoredSession): boolean => Boolean(cookieOf(session).originalMaxAge)

/** Whether a stored session of Fastify has ended, although its key may still exist. */
export const isPastItsDate = (session: StoredSession, atMs = Date.now()): boolean =>
  hasOriginalMaxAge(session) && (expiryOf(session) ?? Infinity) <= atMs

export function withExpiry(json: string, expiryMs: number | null): string {
  const session = parseSession(json)
  const expires = expiryMs === null ? null : new Date(expiryMs)
  return session.cookie ? JSON.stringify({ ...session, cookie: { ...session.cookie, expires } }) : json
}

function withoutTimes(session: StoredSession): string {
  const cookie = { ...session.cookie, expires: undefined, originalExpires: undefined, originalMaxAge: undefined }
  const hasCopyOfDate = 'maxAge' in cookie && 'encryptedSessionId' in session
  return JSON.stringify({ ...session, ...(hasCopyOfDate && { expires: undefined }), cookie: undefined }) + JSON.stringify(cookie)
}

/** express-session computes `originalMaxAge` anew in each request, and loses the time between two readings of the clock. */
const MAX_DRIFT_MS = 1000
export const isShorter = (lifetimeMs: number, thanMs: number): boolean => lifetimeMs < 0.99 * thanMs

/** Whether two sessions are equal but for the drift of the cookie's lifetime, and the dates that a lifetime moves in every request. */
export function isSameSession(one: StoredSession, other: StoredSession): boolean {
  if (lifetimeOf(one, 0) === 0 && expiryOf(one) !== expiryOf(other)) return false
  const [oneMs, otherMs] = [cookieOf(one).originalMaxAge ?? 0, cookieOf(other).originalMaxAge ?? 0]
  return Math.abs(oneMs - otherMs) <= Math.min(MAX_DRIFT_MS, Math.abs(oneMs) / 100) && withoutTimes(one) === withoutTimes(other)
}
