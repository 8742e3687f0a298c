import { describe, expect, it } from 'vitest'
import { certificateEndsSoon, certificateFault, requireTls, type TlsOptions } from './tls-options.js'
import { pem } from './tls.test-support.js'

const usual = { host: 'localhost', purposes: ['server', 'client'], nowMs: Date.parse('2026-12-19') } as const

it("certificateEndsSoon warns in the last tenth of a certificate's lifetime", () => {
  const at = (day: string) => certificateEndsSoon(pem('server.pem'), Date.parse(day))
  expect([at('2109-12-01'), at('2110-02-01')]).toEqual([null, 'it expires on Jan  1 00:00:00 2120 GMT'])
})

describe('certificateFault', () => {
  it('accepts a certificate that is valid for the host, the time and the purposes', () => {
    expect(certificateFault(pem('server.pem'), usual)).toBeNull()
    expect(certificateFault(pem('server.pem'), { ...usual, host: '127.0.0.1' })).toBeNull()
    expect(certificateFault(pem('server-only.pem'), { ...usual, purposes: ['server'] })).toBeNull()
    // A certificate without an extended key usage allows every purpose.
    expect(certificateFault(pem('stranger.pem'), usual)).toBeNull()
  })

  it.each([
    ['server', { host: 'n1.example' }, 'it is for DNS:localhost, IP Address:127.0.0.1, not for n1.example'],
    ['server', { host: '10.0.0.1' }, 'it is for DNS:localhost, IP Address:127.0.0.1, not for 10.0.0.1'],
    ['server', { nowMs: Date.parse('2019-12-31') }, 'it is not valid before Jan  1 00:00:00 2020 GMT'],
    ['server', { nowMs: Date.parse('2120-01-02') }, 'it has expired on Jan  1 00:00:00 2120 GMT'],
    ['server-only', {}, 'it is not for TLS clients (extended key usage)'],
  ])('explains why %s is unusable with %o', (name, change, fault) => {
    expect(certificateFault(pem(`${name}.pem`), { ...usual, ...change })).toBe(fault)
  })
})

describe('requireTls', () => {
  const [ca, cert, key] = [pem('ca.pem'), pem('client.pem'), pem('client.key')]

  it('accepts valid PEM as text or bytes', () => {
    for (const tls of [{}, { ca }, { cert, key }, { ca: Buffer.from(ca), cert, key: new TextEncoder().encode(key) }])
      expect(() => requireTls(tls, 'INVALID')).not.toThrow()
  })

  it.each([
    [{ cert: './client.pem', key: './client.key' }, 'tls: cert holds no certificate in PEM'],
    [{ cert, key: './client.key' }, 'tls: key holds no private key in PEM'],
    [{ ca: null }, 'tls: ca holds no certificate in PEM'],
    [{ ca: [ca] }, 'tls: ca holds no certificate in PEM'],
    [{ cert }, 'tls: cert and key must both be set'],
    [{ cert, key: pem('server.key') }, expect.stringMatching(/^tls: cannot be used: .*key values mismatch/)],
  ])('refuses %o', (tls, message) => {
    expect(() => requireTls(tls as unknown as TlsOptions, 'CONFIG')).toThrow(expect.objectContaining({ code: 'CONFIG', message }))
  })
})
