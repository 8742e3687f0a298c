import { X509Certificate } from 'node:crypto'
import { checkServerIdentity, createSecureContext, type PeerCertificate } from 'node:tls'
import { BalsaError, type ErrorCode } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { allowsPurpose, coversHost } from './certificate-rules.js'
import { normalizePem, pemFault } from './pem.js'

/** Certificates and a key as PEM text, not as file names. */
export interface TlsOptions {
  /** Trusted CA certificates, root or intermediate. Default: the root CAs of Node.js. */
  readonly ca?: string | Uint8Array
  /** This side's certificate, followed by any intermediate certificates. */
  readonly cert?: string | Uint8Array
  /** The private key of `cert`. */
  readonly key?: string | Uint8Array
}

/**
 * Checks a certificate's host name. It must pass either etcd's rule or Node's rule. Earlier releases used Node's rule, which also accepts a
 * common name or a partial wildcard.
 */
export const checkHost = (host: string, certificate: PeerCertificate): Error | undefined =>
  certificate.raw !== undefined && coversHost(new X509Certificate(certificate.raw), host)
    ? undefined
    : checkServerIdentity(host, certificate)

/**
 * Options for node:tls. An outgoing connection made with them trusts every certificate in `ca`, and matches host names, as etcd does.
 * A given `ca` is enforced whatever NODE_TLS_REJECT_UNAUTHORIZED says.
 */
export const secureContextOptions = ({
  ca,
  cert,
  key,
}: TlsOptions): { readonly ca?: Buffer; readonly cert?: Buffer; readonly key?: Buffer; readonly minVersion: 'TLSv1.2' } => ({
  minVersion: 'TLSv1.2',
  ...(ca === undefined
    ? {}
    : { ca: Buffer.from(normalizePem(ca)), allowPartialTrustChain: true, rejectUnauthorized: true, checkServerIdentity: checkHost }),
  ...(cert === undefined ? {} : { cert: Buffer.from(normalizePem(cert)) }),
  ...(key === undefined ? {} : { key: Buffer.from(normalizePem(key)) }),
})

/**
 * Validates TLS options before they are used, because every connection would otherwise fail. Throws `code`. The usual mistake is to pass a
 * file name instead of its contents.
 */
export function requireTls(tls: TlsOptions, code: ErrorCode): void {
  const { ca, cert, key } = tls
  const refuse = (reason: string, hint?: string): BalsaError => new BalsaError(code, reason, hint === undefined ? {} : { hint })
  for (const [name, given, what] of [
    ['ca', ca, 'CERTIFICATE'],
    ['cert', cert, 'CERTIFICATE'],
    ['key', key, 'PRIVATE KEY'],
  ] as const) {
    if (given === undefined) continue
    const fault = pemFault(typeof given === 'string' || given instanceof Uint8Array ? normalizePem(given) : '', what)
    if (fault !== null)
      throw refuse(`tls: ${name} ${fault}`, 'Pass the contents of a PEM file, for example from readFileSync, not its name.')
  }
  if ((cert === undefined) !== (key === undefined)) throw refuse('tls: cert and key must both be set')
  try {
    createSecureContext(secureContextOptions(tls))
  } catch (error) {
    throw refuse(`tls: cannot be used: ${messageOf(error)}`)
  }
}

/**
 * Returns why other hosts would reject this certificate, or null. `host` is the name or IP address at which they reach its owner, or null
 * to skip that check. Whether they trust its issuer is not checked.
 */
export function certificateFault(
  cert: string | Uint8Array,
  { host, purposes, nowMs }: { readonly host: string | null; readonly purposes: readonly ('server' | 'client')[]; readonly nowMs: number },
): string | null {
  const certificate = new X509Certificate(cert)
  if (nowMs < Date.parse(certificate.validFrom)) return `it is not valid before ${certificate.validFrom}`
  if (nowMs > Date.parse(certificate.validTo)) return `it has expired on ${certificate.validTo}`
  if (host !== null && checkHost(host, certificate.toLegacyObject()) !== undefined)
    return `it is for ${certificate.subjectAltName ?? 'no name'}, not for ${host}`
  const missing = purposes.find((purpose) => !allowsPurpose(certificate, purpose))
  return missing === undefined ? null : `it is not for TLS ${missing}s (extended key usage)`
}

/** Returns a warning if less than 10% of the certificate's lifetime remains, and otherwise null. */
export function certificateEndsSoon(cert: string | Uint8Array, nowMs: number): string | null {
  const { validFrom, validTo } = new X509Certificate(cert)
  const endMs = Date.parse(validTo)
  return endMs - nowMs < (endMs - Date.parse(validFrom)) / 10 ? `it expires on ${validTo}` : null
}
