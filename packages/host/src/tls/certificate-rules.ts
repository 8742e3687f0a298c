/**
 * Accepts the certificates that etcd (Go's crypto/x509) accepts and OpenSSL does not. In etcd:
 *
 * - Every certificate in the CA file is a trust anchor. OpenSSL wants a self-signed root.
 * - The key usage and Netscape type of the last certificate do not matter, and anyExtendedKeyUsage allows every purpose.
 * - Two CAs may have one subject. Without an authority key identifier in the certificate, OpenSSL tries only the first.
 * - A wildcard may stand in front of a single label, as in `*.etcd`.
 */
import { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { findPath, isSignedBy, isValidAt } from './certificate-path.js'
import { DER, derContent, type DerElement, derElements, derSequence } from './der.js'
import { normalizePem } from './pem.js'

/** The extended key usage OIDs of RFC 5280, section 4.2.1.12. */
const PURPOSES = { server: '1.3.6.1.5.5.7.3.1', client: '1.3.6.1.5.5.7.3.2' } as const
const ANY_PURPOSE = '2.5.29.37.0'
/** OpenSSL's trust settings "trusted for client authentication", as `openssl x509 -addtrust clientAuth` appends them. */
const TRUSTED_FOR_CLIENTS = Buffer.from('300c300a06082b06010505070302', 'hex')

/** Object identifiers of extensions, as hexadecimal DER. */
const BASIC_CONSTRAINTS = '551d13'
const NAME_CONSTRAINTS = '551d1e'
/** The extensions that may be critical: basic constraints, key usage, subject alternative name and extended key usage. */
const MAY_BE_CRITICAL = new Set([BASIC_CONSTRAINTS, '551d0f', '551d11', '551d25'])
const EXTENSIONS_TAG = 0xa3

/** Matches the OIDs of accepted signature algorithms: RSA and ECDSA with SHA-256, SHA-384 or SHA-512, and Ed25519. */
const STRONG_SIGNATURE = /^(?:2a864886f70d01010[bcd]|2a8648ce3d04030[234]|2b6570)$/
const STRONG_CURVES = new Set(['prime256v1', 'secp384r1', 'secp521r1'])
const MIN_RSA_BITS = 2048
/** What OpenSSL reports when it has picked the wrong one of two CAs with the same subject. */
const WRONG_ISSUER = 'CERT_SIGNATURE_FAILURE'

/** Parses the plain certificate blocks. Blocks with OpenSSL's own trust settings are left to OpenSSL. */
export const certificatesIn = (pem: string | Uint8Array): readonly X509Certificate[] =>
  (normalizePem(pem).match(/^-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/gm) ?? []).map((block) => new X509Certificate(block))

/** Like `certificatesIn`, but includes the blocks with trust settings. */
export const allCertificatesIn = (pem: string | Uint8Array): readonly X509Certificate[] =>
  (normalizePem(pem).match(/^-----BEGIN ([A-Z0-9 ]*CERTIFICATE)-----[^-]+-----END \1-----/gm) ?? []).map(
    (block) => new X509Certificate(block),
  )

export function allowsPurpose(certificate: X509Certificate, purpose: keyof typeof PURPOSES): boolean {
  const allowed = certificate.keyUsage as readonly string[] | undefined
  return allowed === undefined || allowed.includes(PURPOSES[purpose]) || allowed.includes(ANY_PURPOSE)
}

/** Matches a host against the subject alternative names only. */
export function coversHost(certificate: X509Certificate, host: string): boolean {
  if (isIP(host) !== 0) return certificate.checkIP(host.replace(/%.*/, '')) !== undefined
  const name = host.toLowerCase().replace(/\.$/, '')
  // Node.js escapes a comma inside a name, so the list splits safely.
  const listed = (certificate.subjectAltName ?? '').toLowerCase().split(', ')
  return listed.includes(`dns:${name}`) || listed.includes(`dns:${name.replace(/^[^.]+\./, '*.')}`)
}

/** What a listener trusts for client certificates. */
export class ClientAnchors {
  /** The CA file's intermediates, marked as trusted for OpenSSL, because a Node.js TLS server ignores `allowPartialTrustChain`. */
  readonly intermediatesPem: string
  /** The time at which `intermediatesPem` must be rebuilt. It lists only currently valid certificates, as OpenSSL ignores their dates. */
  readonly validUntilMs: number
  readonly #listed: readonly X509Certificate[]

  constructor(ca: string | Uint8Array, nowMs: number) {
    this.#listed = certificatesIn(ca)
    const intermediates = this.#listed.filter((each) => each.ca && allowsPurpose(each, 'client') && !isSignedBy(each, each))
    const dates = intermediates.flatMap(({ validFrom, validTo }) => [Date.parse(validFrom), Date.parse(validTo)])
    this.validUntilMs = Math.min(...dates.filter((ms) => ms >= nowMs))
    this.intermediatesPem = intermediates
      .filter((each) => isValidAt(each, nowMs))
      .map(({ raw }) =>
        Buffer.concat([raw, TRUSTED_FOR_CLIENTS])
          .toString('base64')
          .replace(/.{1,64}/g, '$&\n'),
      )
      .map((body) => `-----BEGIN TRUSTED CERTIFICATE-----\n${body}-----END TRUSTED CERTIFICATE-----\n`)
      .join('')
  }

  /** Whether to accept a chain, leaf first, that OpenSSL has rejected with `error`. */
  overrules(error: string, chain: readonly X509Certificate[], nowMs: number): boolean {
    const isListed = this.#listed.some(({ raw }) => chain[0]?.raw.equals(raw))
    if (!isListed && error !== 'INVALID_PURPOSE' && error !== WRONG_ISSUER) return false
    return verifies(chain, this.#listed, { purpose: 'client', nowMs, checksStrength: !isListed && error === WRONG_ISSUER })
  }
}

/** Whether to accept a server's chain, leaf first, that OpenSSL has rejected with `error`. The caller checks the host name. */
export const overrulesForServer = (
  error: string,
  chain: () => readonly X509Certificate[],
  ca: string | Uint8Array,
  nowMs: number,
): boolean => error === WRONG_ISSUER && verifies(chain(), certificatesIn(ca), { purpose: 'server', nowMs, checksStrength: true })

interface Verification {
  readonly purpose: keyof typeof PURPOSES
  readonly nowMs: number
  /** Whether to check key and signature strength too. OpenSSL verifies signatures afterwards, so their error can hide a weak key. */
  readonly checksStrength: boolean
}

/**
 * Verifies the whole path again, because Node.js reports only OpenSSL's last error, which may hide others. Rejects anything that this code
 * does not evaluate, such as name constraints.
 */
function verifies(chain: readonly X509Certificate[], trusted: readonly X509Certificate[], how: Verification): boolean {
  const [leaf, ...sent] = chain
  const { purpose, nowMs, checksStrength } = how
  const allows = (certificate: X509Certificate, depth: number): boolean =>
    (depth === 0 || certificate.ca) &&
    isValidAt(certificate, nowMs) &&
    allowsPurpose(certificate, purpose) &&
    extensionsAllow(certificate, depth)
  try {
    const path = leaf === undefined ? null : findPath(leaf, { trusted, sent, nowMs, allows })
    // Skip the last certificate's signature, because a trust anchor's own signature proves nothing.
    return path !== null && (!checksStrength || (path.every(hasStrongKey) && path.slice(0, -1).every(hasStrongSignature)))
  } catch {
    return false
  }
}

const hasStrongKey = ({ publicKey: { asymmetricKeyType: type, asymmetricKeyDetails: details } }: X509Certificate): boolean =>
  type === 'ed25519' || STRONG_CURVES.has(details?.namedCurve ?? '') || (type === 'rsa' && (details?.modulusLength ?? 0) >= MIN_RSA_BITS)

function hasStrongSignature({ raw }: X509Certificate): boolean {
  const [algorithm] = derSequence(unwrap(raw)[1])
  return STRONG_SIGNATURE.test(derContent(algorithm, DER.objectIdentifier).toString('hex'))
}

const unwrap = (bytes: Buffer): DerElement[] => [...derSequence([...derElements(bytes)][0])]

/** Whether the certificate's extensions allow it at this depth of a path (0 is the leaf). Throws for an unreadable encoding. */
function extensionsAllow({ raw }: X509Certificate, depth: number): boolean {
  const extensions = [...derSequence(unwrap(raw)[0])].find(({ tag }) => tag === EXTENSIONS_TAG)
  return (extensions === undefined ? [] : unwrap(extensions.content)).every((extension) => {
    const fields = [...derSequence(extension)]
    const id = derContent(fields[0], DER.objectIdentifier).toString('hex')
    const isCritical = fields[1]?.tag === DER.boolean && fields[1].content[0] !== 0
    if (id !== BASIC_CONSTRAINTS) return id !== NAME_CONSTRAINTS && (!isCritical || MAY_BE_CRITICAL.has(id))
    const pathLength = unwrap(derContent(fields.at(-1), DER.octetString)).find(({ tag }) => tag === DER.integer)?.content
    return pathLength === undefined || pathLength.readIntBE(0, pathLength.length) >= depth - 1
  })
}
