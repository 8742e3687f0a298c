import { createPrivateKey } from 'node:crypto'
import { expect, it } from 'vitest'
import { normalizePem, pemFault } from './pem.js'
import { pem } from './tls.test-support.js'

const ca = pem('ca.pem')

it('normalizes indentation, BOMs, CRLF and concatenated blocks', () => {
  const saved = [ca.replace(/^/gm, '  '), `\ufeff${ca.replaceAll('\n', '\r\n')}`, Buffer.from(`\ufeff${ca}`)]
  expect(saved.map(normalizePem)).toEqual([ca, ca, ca])
  expect(normalizePem(ca.trim() + ca)).toBe(ca + ca)
})

it('accepts comments in Latin-1, and names the encoding of a file in UTF-16', () => {
  expect(pemFault(normalizePem(Buffer.from(`# Autorité\n${ca}`, 'latin1')), 'CERTIFICATE')).toBeNull()
  expect(pemFault(normalizePem(Buffer.from(`\ufeff${ca}`, 'utf16le')), 'CERTIFICATE')).toMatch('not UTF-8')
})

it('reports PEM that OpenSSL would skip, and keys that need a passphrase', () => {
  expect(pemFault(`ca: ${ca}`, 'CERTIFICATE')).toMatch('text in front')
  expect(pemFault(ca + ca.slice(0, 200), 'CERTIFICATE')).toMatch('cut short')
  for (const type of ['pkcs8', 'sec1'] as const) {
    const key = createPrivateKey(pem('server.key')).export({ type, format: 'pem', cipher: 'aes-256-cbc', passphrase: 'example' })
    expect(pemFault(normalizePem(key), 'PRIVATE KEY')).toMatch('encrypted')
  }
})
