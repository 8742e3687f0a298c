/**
 * When a session's key ends. Each write gives it a little more time than the cookie has, called the slack. Ann logs in at 12:00:00 with a
 * `maxAge` of an hour, so `sessions/ann` lasts until 13:00:00.9, and the requests that her page makes at 12:00:00.3 need no renewal.
 *
 * Fastify ends a session at the date in its JSON, so that date has the slack. The key stays for a grace period after it, in which only a
 * request that began in time, such as a slow upload, can still save the session.
 *
 * Renewals leave together, after their responses. Each writes only the revision that it has read, so it undoes no logout or save.
 */
import type { KeyValue, Namespace } from '@balsa/kv'
import { reportingTimeLeft } from '@balsa/kv/internal'
import type { AdapterCalls } from './adapter-calls.js'
import { toTtlMs } from './adapter-store.js'
import { FailureWarnings } from './failure-warnings.js'
import { expiryOf, hasOriginalMaxAge, isShorter, lifetimeOf, parseSession, type StoredSession, withExpiry } from './session-json.js'

const MAX_SLACK_MS = 1000
const MAX_GRACE_MS = 600_000
const GATHER_MS = 500
/** A session with less time left could end before a later renewal arrives, as during an election. */
const ABOUT_TO_END_MS = 15_000

export type ExpiryRules = Readonly<{ ttlMs: number; exactExpiry: boolean; fixedLifetime: boolean; checksStoredExpiry: boolean }>

/** Returns the expiry that the cookie asks for now. */
export function wantedExpiryOf(session: StoredSession, rules: ExpiryRules) {
  const [expiryMs, lifetimeMs] = [expiryOf(session), lifetimeOf(session, rules.ttlMs)]
  const endsAtDate = rules.checksStoredExpiry && expiryMs !== null && hasOriginalMaxAge(session)
  // A date that is text comes from a copy of a stored session, and has its slack already.
  const isCopy = rules.checksStoredExpiry && typeof session.cookie?.expires === 'string'
  const slackMs = rules.exactExpiry || rules.fixedLifetime || isCopy ? 0 : Math.min(MAX_SLACK_MS, lifetimeMs / 100)
  // The rest of the slack allows for the time that the write takes.
  const addedMs = Math.floor(0.9 * slackMs)
  const graceMs = endsAtDate && !rules.fixedLifetime ? Math.min(MAX_GRACE_MS, lifetimeMs) : 0
  const leftMs = (): number => (expiryMs === null ? lifetimeMs : expiryMs - Date.now())
  // The key's end is a `performance.now()`, so that the instances' wall clocks need not agree.
  const endMs = performance.now() + leftMs() + graceMs
  const [storedExpiryMs, datedMs] = [endsAtDate ? expiryMs + addedMs : expiryMs, (expiryMs ?? 0) - lifetimeMs]
  return { expiryMs, storedExpiryMs, datedMs, lifetimeMs, slackMs, addedMs, graceMs, leftMs, endMs }
}

/** One version of a session's key. `endMs` is the `performance.now()` until which it lasts, if its read has reported that. */
export type StoredVersion = {
  json: string
  modRevision: number
  lease: bigint
  endMs?: number | undefined
  parsed?: StoredSession | undefined
}
export const sessionOf = (version: StoredVersion): StoredSession => (version.parsed ??= parseSession(version.json))

interface Renewal {
  readonly key: string
  readonly read: StoredVersion
  readonly wanted: ReturnType<typeof wantedExpiryOf>
  /** Whether the cookie's date is stored too. As in connect-redis, a save does that and a touch does not. */
  readonly movesDate: boolean
  readonly accepts?: ((stored: unknown) => boolean) | undefined
}

/** A stream can outlast its cookie. An application that expires a cookie shortens its lifetime in Express, and in Fastify redates it. */
export function hasRunOut(wanted: Renewal['wanted'], rules: ExpiryRules, read?: StoredVersion, datedMs = Infinity): boolean {
  const isOwnDate = !rules.checksStoredExpiry || Math.abs(wanted.datedMs - datedMs) <= MAX_SLACK_MS
  return isOwnDate && wanted.lifetimeMs > 0 && !isShorter(wanted.lifetimeMs, read ? lifetimeOf(sessionOf(read), rules.ttlMs) : 0)
}

/** A key that still has the `known` version is not decoded again. */
export function readVersion(keys: Namespace, key: string, known?: StoredVersion): Promise<(StoredVersion & { entry: KeyValue }) | null> {
  const askedMs = performance.now()
  let endMs: number | undefined
  const options = reportingTimeLeft((remainingMs) => (endMs = askedMs + remainingMs))
  return keys.get(key, options).then((entry) => {
    if (entry === null) return null
    const same = entry.modRevision === known?.modRevision ? known : undefined
    return { entry, json: same?.json ?? entry.text(), modRevision: entry.modRevision, lease: entry.lease, endMs, parsed: same?.parsed }
  })
}

/** Returns 0 if the lease is unknown, or has been replaced. The member has caught up with `version`, so a stale read is enough. */
async function endOf(keys: Namespace, version: StoredVersion): Promise<number> {
  const askedMs = performance.now()
  const lease = version.lease === 0n ? null : await keys.leaseInfo(version.lease, { consistency: 'stale' })
  return lease !== null && lease.revision >= version.modRevision ? askedMs + lease.remainingMs : 0
}

/** Whether a key that ends at `endMs`, and the date in its JSON, are late enough. */
function lasts(stored: StoredSession, endMs: number, { wanted, movesDate }: Renewal, rules: ExpiryRules): boolean {
  const dateMs = movesDate && hasOriginalMaxAge(stored) ? (expiryOf(stored) ?? Infinity) : Infinity
  const isDateDue = dateMs + (rules.checksStoredExpiry ? 0 : wanted.slackMs) < (wanted.expiryMs ?? 0)
  return endMs >= wanted.endMs + 0.1 * wanted.slackMs && !isDateDue
}

/** A stored date never moves back, unless the request shortens its session. */
function valueOf(version: StoredVersion, { wanted, movesDate }: Renewal, shortens: boolean): string | { readonly keep: true } {
  const isLater = !shortens && (expiryOf(sessionOf(version)) ?? 0) > (wanted.storedExpiryMs ?? 0)
  return movesDate && !isLater ? withExpiry(version.json, wanted.storedExpiryMs) : { keep: true }
}

/** The result renews `version`, or whatever has replaced it, if that is due. It returns false if it finds that the session has ended. */
export function renewerOf(calls: AdapterCalls, rules: ExpiryRules) {
  const warnings = new FailureWarnings('the renewal of a session')
  const postponed = new Map<string, Renewal>()

  /** Reads each key again, because another instance has often renewed it meanwhile, and a read costs less than a refused write. */
  async function send(keys: Namespace): Promise<void> {
    const sent = [...postponed.values()].map(async (renewal) =>
      renew(keys, renewal, await readVersion(keys, renewal.key, renewal.read), false),
    )
    postponed.clear()
    await Promise.all(sent)
  }

  function postpone(keys: Namespace, renewal: Renewal): true {
    if (postponed.size === 0) void warnings.watch(calls.later(keys, GATHER_MS, () => send(keys)))
    const name = `${renewal.movesDate} ${renewal.wanted.lifetimeMs} ${renewal.key}`
    if (renewal.wanted.endMs > (postponed.get(name)?.wanted.endMs ?? 0)) postponed.set(name, renewal)
    return true
  }

  async function renew(keys: Namespace, renewal: Renewal, version: StoredVersion | null, mayPostpone: boolean): Promise<boolean> {
    const { key, read, wanted, accepts } = renewal
    const readLifetimeMs = lifetimeOf(sessionOf(read), rules.ttlMs)
    const isShortened = isShorter(wanted.lifetimeMs, readLifetimeMs)
    const urgentUntilMs = isShorter(readLifetimeMs, wanted.lifetimeMs) ? Infinity : performance.now() + wanted.graceMs + ABOUT_TO_END_MS
    // A postponed renewal would undo a lifetime that this one shortens without storing it.
    if (mayPostpone && isShortened) await send(keys)
    for (let current = version; current !== null; current = await readVersion(keys, key)) {
      const [stored, endMs] = [sessionOf(current), current.endMs ?? (await endOf(keys, current))]
      if (accepts?.(stored) === false) break
      if (endMs === 0 && current === read) continue
      // A lifetime that another request has shortened or lengthened stays so.
      const shortens = (isShortened || current.modRevision === read.modRevision) && endMs > wanted.endMs + wanted.slackMs
      if (isShorter(lifetimeOf(stored, rules.ttlMs), readLifetimeMs) || (!shortens && lasts(stored, endMs, renewal, rules))) return true
      if (mayPostpone && !shortens && endMs > urgentUntilMs) return postpone(keys, renewal)
      const ttlMs = toTtlMs(Math.max(shortens ? 0 : endMs, wanted.endMs + wanted.addedMs) - performance.now())
      const put = { type: 'put', key, value: valueOf(current, renewal, shortens), ttlMs } as const
      if ((await keys.transaction({ compare: [{ key, modRevision: current.modRevision }], success: [put] })).succeeded) return true
    }
    return false
  }
  return renew
}
