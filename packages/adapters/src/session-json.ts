/** What the session stores read and change in a session, as an object of its library or as stored JSON. */

/** express-session computes `originalMaxAge` anew in each request, and loses the time between two readings of the clock. */
const MAX_DRIFT_MS = 1000

/** The part of a session that the stores read. */
export interface StoredSession {
  /** The session expires when its cookie does. */
  readonly cookie?: { readonly expires?: Date | string | null | undefined } | undefined
}

interface CookieJson {
  expires?: string | null | undefined
  originalExpires?: string | undefined
  readonly originalMaxAge?: number | null
  /** In place of `originalMaxAge`, before @fastify/session 10. */
  readonly maxAge?: number | null
}

interface SessionJson {
  readonly cookie?: CookieJson | null
  /** A copy of the cookie's date, before @fastify/session 10. */
  expires?: unknown
}

/** Returns the Unix time in ms at which the cookie expires, or null if it has no expiry. */
export const expiryOf = ({ cookie }: StoredSession): number | null => (cookie?.expires ? new Date(cookie.expires).getTime() : null)

function cookieOf(session: StoredSession): CookieJson {
  const cookie = session.cookie as (CookieJson & { toJSON?: () => CookieJson }) | undefined
  return cookie?.toJSON?.() ?? cookie ?? {}
}

/** Returns the time that each request gives the cookie, or 0 if it has none, or a date that stays. */
export function maxAgeOf(session: StoredSession): number {
  const { originalMaxAge, maxAge } = cookieOf(session)
  return Math.max(0, Number(originalMaxAge ?? maxAge) || 0)
}

/**
 * Whether the stored date may have the slack. From version 10, @fastify/session checks it and then gives such a cookie a new one. Earlier
 * versions do not check it, and can send it to the browser.
 */
export const hasOriginalMaxAge = (session: StoredSession): boolean => Boolean(cookieOf(session).originalMaxAge)

/** Returns the JSON with another expiry of the cookie. */
export function withExpiry(json: string, expiryMs: number | null): string {
  const session = JSON.parse(json) as SessionJson | null
  if (!session?.cookie) return json
  session.cookie.expires = expiryMs === null ? null : new Date(expiryMs).toJSON()
  return JSON.stringify(session)
}

/** Splits a session's JSON into its cookie's lifetime, and the rest without the dates. */
function comparable(json: string): { readonly maxAgeMs: number | null; readonly rest: string } {
  const session = JSON.parse(json) as SessionJson | null
  if (!session?.cookie) return { maxAgeMs: null, rest: json }
  if ('maxAge' in session.cookie && 'encryptedSessionId' in session) session.expires = undefined
  const cookie = { ...session.cookie, expires: undefined, originalExpires: undefined, originalMaxAge: undefined }
  return { maxAgeMs: session.cookie.originalMaxAge ?? null, rest: JSON.stringify([cookie, { ...session, cookie: undefined }]) }
}

/** Whether two sessions are equal but for the cookie's dates, which move with every request, and the drift of its lifetime. */
export function isSameSession(oneJson: string, otherJson: string): boolean {
  const [one, other] = [comparable(oneJson), comparable(otherJson)]
  return one.rest === other.rest && isSameLifetime(one.maxAgeMs, other.maxAgeMs)
}

function isSameLifetime(oneMs: number | null, otherMs: number | null): boolean {
  if (oneMs === otherMs) return true
  if (oneMs === null || otherMs === null) return false
  return Math.abs(oneMs - otherMs) <= MAX_DRIFT_MS && !isShorter(oneMs, otherMs) && !isShorter(otherMs, oneMs)
}

/** Allows for express-session, whose `originalMaxAge` loses a millisecond now and then. */
export const isShorter = (lifetimeMs: number, thanMs: number): boolean => lifetimeMs < 0.99 * thanMs
