/** The certificates that the other side of a TLS connection has shown, and their check against a revocation list. */
import { X509Certificate } from 'node:crypto'
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'
import { findPath, isSignedBy } from './certificate-path.js'
import { allowsPurpose } from './certificate-rules.js'
import { canonicalSerial } from './revocation-list.js'

/**
 * Returns the other side's certificate, followed by the issuers that Node.js picks by name, sent or trusted. This is not a verified path.
 */
export function reportedChain(socket: TLSSocket): readonly X509Certificate[] {
  const leaf = socket.getPeerCertificate(true) as DetailedPeerCertificate | null
  const chain = new Set(leaf?.raw === undefined ? [] : [leaf])
  for (const { issuerCertificate: issuer } of chain) if (issuer !== undefined) chain.add(issuer)
  return [...chain].map(({ raw }) => new X509Certificate(raw))
}

/**
 * Checks a connection against the revoked `serials`. Returns the reason to reject it if the other side has shown a revoked certificate,
 * or if every path to a CA in `trusted` contains one. Otherwise returns the connection's certificates, so that the caller can check them
 * again when the revocation list changes.
 *
 * `chain` is the result of `reportedChain(socket)`, which must be called before this function. `trusted` is null if the CAs are unknown.
 */
export function checkRevocation(
  otherSide: 'client' | 'server',
  socket: TLSSocket,
  chain: readonly X509Certificate[],
  trusted: readonly X509Certificate[] | null,
  serials: ReadonlySet<string>,
): string | readonly X509Certificate[] {
  const [leaf] = chain
  if (leaf === undefined) return 'no certificate'
  const shown = [...chain, ...sentIssuers(socket)]
  let rejection = revocationAmong(shown, serials)
  if (rejection !== null || trusted === null) return rejection ?? shown
  // Check that each issuer may issue certificates, because OpenSSL may have verified a different path than the one found here.
  const mayIssue = (certificate: X509Certificate): boolean =>
    trusted.some(({ raw }) => raw.equals(certificate.raw))
      ? certificate.ca || isRoot(certificate)
      : certificate.ca && allowsPurpose(certificate, otherSide)
  const allows = (certificate: X509Certificate, depth: number): boolean => {
    const found = revocationAmong([leaf, certificate], serials)
    rejection ??= found
    return found === null && (depth === 0 || mayIssue(certificate))
  }
  const path = findPath(leaf, { trusted, sent: shown, nowMs: Date.now(), allows, pastAnchor: true })
  if (path !== null) return [...shown, ...path.slice(1)]
  return rejection ?? 'the revocation list cannot be checked: the chain has a certificate that is expired, not yet valid or not a CA'
}

/** Returns every certificate sent after the leaf. */
function sentIssuers(socket: TLSSocket): ReadonlySet<X509Certificate> {
  const issuers = new Set<X509Certificate>()
  let next = socket.getPeerX509Certificate()?.issuerCertificate
  for (; next !== undefined && !issuers.has(next); next = next.issuerCertificate) issuers.add(next)
  return issuers
}

/**
 * Names the first revoked certificate, or returns null. The leaf comes first. Roots are skipped, because the list's CA did not issue them.
 */
export function revocationAmong(certificates: readonly X509Certificate[], serials: ReadonlySet<string>): string | null {
  const revoked = certificates.find((each, at) => serials.has(canonicalSerial(each.serialNumber)) && (at === 0 || !isRoot(each)))
  return revoked === undefined ? null : `certificate ${revoked.serialNumber} is revoked`
}

function isRoot(certificate: X509Certificate): boolean {
  try {
    return isSignedBy(certificate, certificate)
  } catch {
    return false
  }
}
