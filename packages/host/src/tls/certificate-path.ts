/**
 * Finds a path from a certificate to a trusted one. Node.js does not reveal the path that OpenSSL verified: `getPeerCertificate(true)`
 * follows the first issuer whose name fits, whatever its dates or key, so the other side can steer it.
 */
import type { X509Certificate } from 'node:crypto'

/** Bounds the work that a crafted chain can cause. Go's crypto/x509 has the same limit. */
const MAX_SIGNATURE_CHECKS = 100

export const isValidAt = ({ validFrom, validTo }: X509Certificate, nowMs: number): boolean =>
  Date.parse(validFrom) <= nowMs && nowMs <= Date.parse(validTo)

export const isSignedBy = (certificate: X509Certificate, issuer: X509Certificate): boolean =>
  certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey)

export interface PathSearch {
  readonly trusted: readonly X509Certificate[]
  /** The certificates that the other side sent, which may serve as intermediates. */
  readonly sent: readonly X509Certificate[]
  readonly nowMs: number
  /** Whether a certificate may be on the path. The leaf has depth 0. */
  readonly allows: (certificate: X509Certificate, depth: number) => boolean
  /** Whether to extend the path from a trusted certificate to its trusted issuers, if it has any. */
  readonly pastAnchor?: boolean
}

/**
 * Returns the path, leaf first, or null. Every issuer on it is valid now and has signed the certificate before it. As in OpenSSL, if a
 * certificate has a trusted issuer, the issuers that the other side sent are not tried.
 */
export function findPath(
  leaf: X509Certificate,
  { trusted, sent, nowMs, allows, pastAnchor = false }: PathSearch,
): X509Certificate[] | null {
  let checksLeft = MAX_SIGNATURE_CHECKS
  const extend = (below: readonly X509Certificate[], certificate: X509Certificate): X509Certificate[] | null => {
    if (!allows(certificate, below.length)) return null
    const path = [...below, certificate]
    const isAnchor = trusted.some(({ raw }) => raw.equals(certificate.raw))
    if (isAnchor && !pastAnchor) return path
    const isIssuer = (issuer: X509Certificate): boolean =>
      certificate.checkIssued(issuer) &&
      isValidAt(issuer, nowMs) &&
      !path.some(({ raw }) => raw.equals(issuer.raw)) &&
      --checksLeft >= 0 &&
      certificate.verify(issuer.publicKey)
    const anchors = trusted.filter(isIssuer)
    if (checksLeft < 0) return null
    if (isAnchor && anchors.length === 0) return path
    for (const issuer of anchors.length > 0 ? anchors : sent.filter(isIssuer)) {
      const found = extend(path, issuer)
      if (found !== null) return found
    }
    return null
  }
  return extend([], leaf)
}
