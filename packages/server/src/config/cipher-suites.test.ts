import { expect, it } from 'vitest'
import { readCipherSuites } from './cipher-suites.js'
import { readSettings } from './read-settings.js'

const read = (suites: string): string => readCipherSuites(readSettings([`--cipher-suites=${suites}`], {}))

it.each([
  ['TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256', 'ECDHE-ECDSA-AES128-GCM-SHA256'],
  ['TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305', 'ECDHE-RSA-CHACHA20-POLY1305'],
  ['TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256', 'ECDHE-RSA-CHACHA20-POLY1305'],
  ['TLS_RSA_WITH_AES_256_CBC_SHA,TLS_RSA_WITH_3DES_EDE_CBC_SHA', 'AES256-SHA'],
  ['TLS_CHACHA20_POLY1305_SHA256', 'TLS_CHACHA20_POLY1305_SHA256'],
])("translates %s to OpenSSL's name", (suites, expected) => expect(read(suites)).toBe(expected))

it.each(['ALL', 'TLS_RSA_WITH_NULL_SHA', 'TLS_RSA_WITH_RC4_128_SHA'])('refuses %s', (suites) =>
  expect(() => read(suites)).toThrow('--cipher-suites'),
)
