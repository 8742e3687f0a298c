// @ts-check
/** Valid and invalid certificate setups, made with openssl, and the roles (client, server, peer) in which etcd accepts each. */
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/**
 * The description of a certificate to issue. `by` is the issuing CA, as a key of `AUTHORITIES`. `with` maps X.509 extension names to
 * values that replace the defaults. An empty value omits that extension.
 * @typedef {{ by?: string, cn?: string, key?: string, sign?: string, days?: number, with?: Record<string, string> }} Spec
 *
 * A test case. `trust` lists the CA file's certificates (`leaf` is the certificate itself), and `send` the chain sent after the leaf.
 * With `host`, the listener allows only certificates for that name. `etcd` lists the accepted roles, and `balsa` is present where Balsa
 * differs. `isRecent` marks a case in which etcd 3.4 behaves differently.
 * @typedef {Spec & { trust?: string, send?: string, host?: string, etcd: string, balsa?: string, isRecent?: boolean }} Case
 *
 * @typedef {{ ca: string, cert: string, key: string }} Files
 */

/** All three roles: the certificate is accepted from a client, from a server, and between two members. */
const ALL = 'client server peer'
const CA = { basicConstraints: 'critical,CA:TRUE', keyUsage: 'critical,keyCertSign,cRLSign' }
const LEAF = { subjectAltName: 'IP:127.0.0.1,DNS:localhost', extendedKeyUsage: 'serverAuth,clientAuth' }
/** A key usage that OpenSSL refuses for a client, which makes Balsa's listener verify the path itself. */
const ENCIPHER = { keyUsage: 'keyEncipherment,dataEncipherment' }
/** Omits the authority key identifier, so that OpenSSL finds the issuer by its name alone. */
const NO_ID = { authorityKeyIdentifier: 'none' }

/** @type {Record<string, Spec>} */
const AUTHORITIES = {
  root: {},
  other: {},
  namesake: { cn: 'root' },
  issuing: { by: 'root' },
  rekeyed: { by: 'root', cn: 'issuing' },
  sibling: { by: 'root' },
  lower: { by: 'issuing' },
  expired: { by: 'root', days: 0 },
  last: { by: 'root', with: { basicConstraints: 'critical,CA:TRUE,pathlen:0' } },
  beyond: { by: 'last' },
  servers: { by: 'root', with: { extendedKeyUsage: 'serverAuth' } },
  limited: { by: 'root', with: { nameConstraints: 'permitted;DNS:example.org' } },
  noUsage: { by: 'root', with: { keyUsage: '' } },
  noSigning: { by: 'root', with: { keyUsage: 'digitalSignature' } },
  noCa: { by: 'root', with: { basicConstraints: 'CA:FALSE', keyUsage: '' } },
  unconstrained: { with: { basicConstraints: '' } },
  explicit: { by: 'root', with: { policyConstraints: 'requireExplicitPolicy:0' } },
  selfIssued: { by: 'last', cn: 'last' },
}

/** @type {Record<string, Omit<Case, 'etcd'>>} */
const UNTRUSTED = {
  'another root': { by: 'other', send: 'other' },
  'another root of the same name': { by: 'namesake', with: { authorityKeyIdentifier: 'none' } },
  'two roots of one name, and an expired certificate': { by: 'namesake', trust: 'root namesake', days: 0, with: NO_ID },
  'two roots of one name, and a SHA-1 signature': { by: 'namesake', trust: 'root namesake', sign: 'sha1', with: NO_ID },
  'a sibling of the trusted intermediate': { by: 'sibling', send: 'sibling root', trust: 'issuing' },
  'the root above the trusted intermediate': { send: 'root', trust: 'issuing' },
  'a missing intermediate': { by: 'issuing' },
  'an expired anchor': { by: 'expired', trust: 'expired' },
  'an expired intermediate': { by: 'expired', send: 'expired' },
  'an expired certificate': { days: 0 },
  'a path that is too long': { by: 'beyond', send: 'beyond', trust: 'last' },
  "a name outside the anchor's constraints": { by: 'limited', trust: 'limited' },
  'an anchor that may not sign': { by: 'noSigning', trust: 'noSigning' },
  'an anchor that is no CA': { by: 'noCa', trust: 'noCa' },
  'an intermediate that is no CA': { by: 'noCa', send: 'noCa' },
  'an unknown critical extension': { with: { '1.2.3.4': 'critical,ASN1:NULL' } },
  'a certificate for e-mail': { with: { extendedKeyUsage: 'emailProtection' } },
}

/** @type {Record<string, Case>} */
export const CASES = {
  'a root': { etcd: ALL },
  'a root, with the intermediate sent': { by: 'issuing', send: 'issuing', etcd: ALL },
  'a chain sent out of order': { by: 'lower', send: 'root issuing lower', etcd: ALL },
  'an intermediate as the anchor': { by: 'issuing', trust: 'issuing', etcd: ALL },
  'an intermediate as the anchor, with the whole chain sent': { by: 'lower', send: 'lower issuing root', trust: 'issuing', etcd: ALL },
  'a bundle of root and intermediate': { by: 'issuing', trust: 'root issuing', etcd: ALL },
  'a bundle of an expired and a new anchor': { by: 'sibling', trust: 'expired sibling', etcd: ALL },
  'a bundle of two intermediates of one name': { by: 'rekeyed', trust: 'issuing rekeyed', etcd: ALL },
  'a bundle of two roots of one name': { by: 'namesake', trust: 'root namesake', etcd: ALL },
  'two roots of one name, and no key identifier: the first': { trust: 'root namesake', with: NO_ID, etcd: ALL },
  'two roots of one name, and no key identifier: the second': { by: 'namesake', trust: 'root namesake', with: NO_ID, etcd: ALL },
  'two intermediates of one name, and no key identifier': { by: 'rekeyed', trust: 'issuing rekeyed', with: NO_ID, etcd: ALL },
  'two roots of one name, and another address': {
    by: 'namesake',
    trust: 'root namesake',
    with: { ...NO_ID, subjectAltName: 'IP:127.0.0.2' },
    etcd: 'client',
  },
  'two roots of one name, and a certificate for clients only': {
    by: 'namesake',
    trust: 'root namesake',
    with: { ...NO_ID, extendedKeyUsage: 'clientAuth' },
    etcd: 'client',
  },
  'the certificate itself as the anchor': { trust: 'leaf', etcd: ALL },
  'an anchor without key usage': { by: 'noUsage', trust: 'noUsage', etcd: ALL },
  'an anchor for servers only': { by: 'servers', trust: 'servers', etcd: 'server' },
  RSA: { key: 'rsa:2048', etcd: ALL },
  'P-384': { key: 'ec -pkeyopt ec_paramgen_curve:P-384', sign: 'sha384', etcd: ALL },
  'P-521': { key: 'ec -pkeyopt ec_paramgen_curve:P-521', sign: 'sha512', etcd: ALL },
  Ed25519: { key: 'ed25519', etcd: ALL },
  'a SHA-1 signature': { sign: 'sha1', etcd: '' },
  'a SHA-224 signature': { sign: 'sha224', etcd: '', balsa: ALL },
  'a root without basic constraints': { by: 'unconstrained', trust: 'unconstrained', etcd: '', balsa: ALL },
  'an unmet requireExplicitPolicy': { by: 'explicit', send: 'explicit', etcd: '', balsa: ALL, isRecent: true },
  'a self-issued CA below pathlen:0': { by: 'selfIssued', send: 'selfIssued last', etcd: '', balsa: ALL },
  'no extended key usage': { with: { extendedKeyUsage: '' }, etcd: ALL },
  'no key identifiers': { with: { authorityKeyIdentifier: 'none', subjectKeyIdentifier: 'none' }, etcd: ALL },
  'for servers only': { with: { extendedKeyUsage: 'serverAuth' }, etcd: 'server' },
  'for clients only': { with: { extendedKeyUsage: 'clientAuth' }, etcd: 'client' },
  'for any purpose': { with: { extendedKeyUsage: 'anyExtendedKeyUsage' }, etcd: ALL, balsa: 'client' },
  'for encipherment only': { by: 'lower', send: 'lower', trust: 'issuing', key: 'rsa:2048', with: ENCIPHER, etcd: ALL },
  'the Netscape type server': { with: { nsCertType: 'server' }, etcd: ALL },
  'another address': { with: { subjectAltName: 'IP:127.0.0.2' }, etcd: 'client' },
  'a common name only': { cn: 'localhost', with: { subjectAltName: '' }, etcd: 'client', balsa: ALL },
  'a wildcard': { with: { subjectAltName: 'DNS:*.etcd.test' }, host: 'A.etcd.test', etcd: 'client' },
  'a wildcard before one label': { with: { subjectAltName: 'DNS:*.etcd' }, host: 'etcd_0.etcd', etcd: 'client' },
  'a wildcard for two labels': { with: { subjectAltName: 'DNS:*.test' }, host: 'a.b.test', etcd: '' },
  'a wildcard for no label': { with: { subjectAltName: 'DNS:*.etcd.test' }, host: 'etcd.test', etcd: '' },
  'a partial wildcard': { with: { subjectAltName: 'DNS:n*.etcd.test' }, host: 'n1.etcd.test', etcd: '', balsa: 'client' },
  'an IPv6 address': { with: { subjectAltName: 'IP:::1' }, host: '0:0:0:0:0:0:0:1', etcd: 'client' },
}
for (const [name, spec] of Object.entries(UNTRUSTED)) {
  CASES[name] = { ...spec, etcd: '' }
  CASES[`${name}, with an unusual usage`] = { ...spec, with: { ...spec.with, nsCertType: 'server' }, etcd: '' }
}

/** Creates the authorities, and returns a function that issues the files of a case. @param {string} directory */
export function issuerIn(directory) {
  const openssl = (/** @type {string} */ line) => execFileSync('openssl', line.split(' '), { cwd: directory, stdio: 'pipe' })
  let serial = 0
  /** @param {string} name @param {Spec} spec @param {Record<string, string>} usual */
  const issue = (name, { by, cn = name, key = 'ec -pkeyopt ec_paramgen_curve:P-256', sign = 'sha256', days = 2, with: own }, usual) => {
    const extensions = Object.entries({ ...usual, ...own }).flatMap(([id, value]) => (value === '' ? [] : `${id}=${value}\n`))
    writeFileSync(join(directory, 'extensions'), extensions.join(''))
    openssl(`req -newkey ${key} -nodes -subj /CN=${cn} -keyout ${name}.key -out request`)
    const signer = by === undefined ? `-signkey ${name}.key` : `-CA ${by}.pem -CAkey ${by}.key`
    openssl(`x509 -req -in request ${signer} -${sign} -set_serial ${++serial} -days ${days} -extfile extensions -out ${name}.pem`)
    // Newer releases of OpenSSL refuse a negative number of days, so wait for the second in which the certificate is valid to pass.
    if (days === 0) execFileSync('sleep', ['1.1'])
  }
  /** @param {string} file @param {string} names */
  const bundle = (file, names) => {
    writeFileSync(
      join(directory, file),
      names.replace(/(\S+) ?/g, (_, name) => readFileSync(join(directory, `${name}.pem`), 'utf8')),
    )
    return join(directory, file)
  }
  for (const [name, spec] of Object.entries(AUTHORITIES)) issue(name, spec, CA)
  return (/** @type {Partial<Case>} */ { trust = 'root', send = '', ...spec }) => {
    const name = `leaf-${serial}`
    issue(name, { by: 'root', ...spec }, LEAF)
    const [ca, cert] = [bundle(`${name}.ca`, trust.replace('leaf', name)), bundle(`${name}.chain`, `${name} ${send}`)]
    return { ca, cert, key: join(directory, `${name}.key`) }
  }
}
