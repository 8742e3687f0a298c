/** Warns before certificates expire. Open connections keep working, so the first symptom would otherwise be a failed restart. */
import type { X509Certificate } from 'node:crypto'
import type { Clock, Timer } from '@balsa/raft'
import { certificatesIn } from './certificate-rules.js'
import type { TlsSource } from './tls-files.js'
import type { TlsOptions } from './tls-options.js'

type Certificates = TlsOptions & Pick<TlsSource['current'], 'outgoing'>

interface Expiry {
  /** How the expiry warning refers to the certificate: "it" for this side's own, otherwise "the certificate" and its subject name. */
  readonly subject: string
  readonly date: string
  readonly endMs: number
  /** The time from which less than a tenth of the lifetime is left. */
  readonly warnMs: number
}

const CHECK_EVERY_MS = 10_000

function expiryOf({ validFrom, validTo: date }: X509Certificate, subject: string): Expiry {
  const endMs = Date.parse(date)
  return { subject, date, endMs, warnMs: endMs - (endMs - Date.parse(validFrom)) / 10 }
}

/**
 * Returns the expiries of this side's certificates and of one CA. A CA file may keep old certificates, so only the CA that expires last
 * counts. If the file has issuers of this side's certificates, the CA is chosen among them.
 */
function expiriesOf({ cert = '', ca = '', outgoing }: Certificates): readonly Expiry[] {
  const [own, trusted] = [[...certificatesIn(cert), ...certificatesIn(outgoing?.cert ?? '')], certificatesIn(ca)]
  const named = (each: X509Certificate): Expiry =>
    expiryOf(each, each === own[0] ? 'it' : `the certificate ${JSON.stringify(each.subject ?? '')}`)
  const issuers = trusted.filter((issuer) => own.some((each) => each.checkIssued(issuer)))
  const anchors = (issuers.length > 0 ? issuers : trusted).map(named).sort((a, b) => b.endMs - a.endMs)
  return [...own.map(named), ...anchors.slice(0, 1)].sort((a, b) => a.endMs - b.endMs)
}

function noticeOf(expiries: readonly Expiry[], nowMs: number): string | null {
  const first = expiries.find(({ warnMs }) => nowMs >= warnMs)
  if (first === undefined) return null
  return `renew the certificate, or new connections will fail: ${first.subject} ${nowMs > first.endMs ? 'has expired' : 'expires'} on ${first.date}`
}

/** Says which certificate has expired or soon will. Null if there is none. */
export const expiryNotice = (certificates: Certificates, nowMs: number): string | null => noticeOf(expiriesOf(certificates), nowMs)

/** Checks for expiring certificates periodically, and calls `warn` once per new warning. Returns a function that stops the checks. */
export function watchExpiry(source: TlsSource, clock: Clock, warn: (notice: string) => void, today: () => number = Date.now): () => void {
  let expiries = expiriesOf(source.current)
  let reported: string | null = null
  let timer: Timer
  const check = (): void => {
    const nowMs = today()
    const notice = noticeOf(expiries, nowMs)
    timer = clock.setTimer(Math.min(CHECK_EVERY_MS, ...expiries.map(({ warnMs }) => warnMs - nowMs).filter((ms) => ms > 0)), check)
    if (notice !== null && notice !== reported) warn(notice)
    reported = notice
  }
  source.onChange(() => (expiries = expiriesOf(source.current)))
  check()
  return () => timer.cancel()
}
