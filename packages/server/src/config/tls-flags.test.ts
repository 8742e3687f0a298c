import { describe, expect, it } from 'vitest'
import { parseConfig } from './config.js'

const CLIENT = ['--listen-client-urls=https://127.0.0.1:2379', '--cert-file=c.pem', '--key-file=c.key']
const PEER = [
  '--listen-peer-urls=https://127.0.0.1:2380',
  '--peer-cert-file=p.pem',
  '--peer-key-file=p.key',
  '--peer-trusted-ca-file=p-ca.pem',
]
const REQUIRE_CERTIFICATE = ['--client-cert-auth', '--trusted-ca-file=c-ca.pem']

describe('the TLS flags', () => {
  it('configures client and peer TLS independently, and requires peer certificates if a peer CA is set', () => {
    const client = { files: { cert: 'c.pem', key: 'c.key', ca: null }, demandCertificate: false }
    const peer = { files: { cert: 'p.pem', key: 'p.key', ca: 'p-ca.pem' }, demandCertificate: true }
    expect(parseConfig([], {})).toMatchObject({ clientTlsSetting: null, peerTlsSetting: null })
    expect(parseConfig(CLIENT, {})).toMatchObject({ clientTlsSetting: client, peerTlsSetting: null })
    expect(parseConfig(PEER, {})).toMatchObject({ clientTlsSetting: null, peerTlsSetting: peer })
    expect(parseConfig([...CLIENT, ...REQUIRE_CERTIFICATE], {}).clientTlsSetting).toEqual({
      files: { cert: 'c.pem', key: 'c.key', ca: 'c-ca.pem' },
      demandCertificate: true,
    })
  })

  it('warns about an advertised wildcard address', () => {
    const warnings = (...flags: string[]) => parseConfig([...CLIENT, ...flags], {}).warnings
    expect(warnings('--advertise-client-urls=https://0.0.0.0:2379')).toEqual([expect.stringMatching(/names no host/)])
    expect([warnings(), warnings(...REQUIRE_CERTIFICATE), warnings('--trusted-ca-file=ca.pem', '--client-cert-auth=false')].flat()).toEqual(
      [],
    )
  })

  it.each([
    [[], true],
    [['--insecure'], true],
    [['--client-cert-auth=false'], false],
  ])('a CA on loopback with %j requires client certificates: %s', (flags, demandCertificate) => {
    expect(parseConfig([...CLIENT, '--trusted-ca-file=ca.pem', ...flags], {}).clientTlsSetting).toMatchObject({ demandCertificate })
  })

  it('allows a non-loopback listener if client certificates are required', () => {
    const everywhere = ['--listen-client-urls=https://0.0.0.0:2379', '--advertise-client-urls=https://db.example.org:2379']
    const config = parseConfig([...everywhere, ...CLIENT.slice(1), ...REQUIRE_CERTIFICATE], {})
    expect(config).toMatchObject({ insecure: false, advertiseClient: 'db.example.org:2379' })
    expect(() => parseConfig([...everywhere, ...CLIENT.slice(1)], {})).toThrow(/has no authentication/)
    expect(parseConfig([...everywhere, ...CLIENT.slice(1), '--trusted-ca-file=ca'], {}).clientTlsSetting).toMatchObject({
      demandCertificate: true,
      policy: { noCertificateLogin: true },
    })
    const peers = ['--listen-peer-urls=https://10.0.0.1:2380', '--initial-cluster=default=https://10.0.0.1:2380']
    expect(parseConfig([...peers, ...PEER.slice(1)], {}).members[0]?.address).toBe('10.0.0.1:2380')
  })

  it.each([
    [['--cert-file=c.pem'], /^--cert-file needs --key-file$/],
    [['--client-cert-auth'], /^--client-cert-auth cannot be enforced/],
    [['--peer-client-cert-auth'], /^--peer-client-cert-auth cannot be enforced/],
    [CLIENT.slice(0, 1), /needs --cert-file and --key-file, or --auto-tls/],
    [[...CLIENT, '--client-cert-auth'], /^--client-cert-auth needs --trusted-ca-file/],
    [[...CLIENT, '--client-crl-file=x'], /^--client-crl-file needs --trusted-ca-file/],
    [[...PEER.slice(0, 3), '--peer-client-cert-auth'], /needs --peer-trusted-ca-file/],
    [[...PEER, '--peer-secret-file=s'], /cannot be combined/],
    [['--tls-min-version=TLS1.3', '--tls-max-version=TLS1.2'], /is newer than/],
    [['--initial-cluster=default=127.0.0.1:2380,b=https://b:1'], /gives b an https URL, which needs --peer-cert-file/],
    [['--join=https://a:1'], /^--join must be http URLs/],
  ])('refuses %j', (flags, message) => {
    expect(() => parseConfig(flags, {})).toThrow(expect.objectContaining({ code: 'CONFIG', message: expect.stringMatching(message) }))
  })
})
