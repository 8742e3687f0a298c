/** Translates the IANA names of --cipher-suites into OpenSSL's. */
import { getCiphers } from 'node:tls'
import { configError, quoted, type Settings } from './settings.js'

/** Returns OpenSSL's name for an IANA suite name. TLS 1.3 suites need no translation. */
function openSslName(suite: string): string {
  if (!suite.includes('_WITH_')) return suite
  return suite
    .replace(/^TLS_(?:RSA_)?|WITH_|_CBC/g, '')
    .replace('AES_', 'AES')
    .replace('POLY1305_SHA256', 'POLY1305')
    .replaceAll('_', '-')
}

/** Returns --cipher-suites as an OpenSSL cipher list, or '' for the default. Throws CONFIG. */
export function readCipherSuites(settings: Settings): string {
  const suites = settings.list('cipher-suites')
  const names = suites.flatMap((suite) => {
    if (/^TLS_\w+_WITH_(?:RC4|3DES)_/.test(suite)) {
      settings.warnings.push(`--cipher-suites: ${suite} is ignored because it is insecure`)
      return []
    }
    const name = openSslName(suite.toUpperCase())
    if (getCiphers().includes(name.toLowerCase())) return [name]
    throw configError(`--cipher-suites: unknown suite ${quoted(suite)}`, 'Use IANA names such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256.')
  })
  if (suites.length > 0 && names.length === 0) throw settings.invalid('cipher-suites', 'a list with at least one secure suite')
  return names.join(':')
}
