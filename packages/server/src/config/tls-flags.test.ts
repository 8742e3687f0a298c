import { describe, expect, it } from 'vitest'
import { parseConfig } from './config.js'

const CLIENT = ['--listen-client-urls=https://127.0.0.1:2379', '--cert-file=c.pem', '--key-file=c.key']
const PEER = [
  '--listen-peer-urls=https://127.0.0.1:2380',
  '--peer-cert-file=p.pem',
  '--peer-key-file=p.key',
  '--peer-trusted-ca-file=p-ca.pem',
]
const DEMAND = ['--client-cert-auth', '--trusted-ca-file=c-ca.pem']

describe('TLS in the flags', () => {
  it('is for clients, for members, or for both; members always prove who they are', () => {
    const client = { files: { cert: 'c.pem', key: 'c.key', ca: null }, demandCertificate: false }
    const peer = { files: { cert: 'p.pem', key: 'p.key', ca: 'p-ca.pem' }, demandCertificate: true }
    expect(parseConfig([], {})).toMatchObject({ clientTlsSetting: null, peerTlsSetting: null })
    expect(parseConfig(CLIENT, {})).toMatchObject({ clientTlsSetting: client, peerTlsSetting: null })
    expect(parseConfig(PEER, {})).toMatchObject({ clientTlsSetting: null, peerTlsSetting: peer })
    expect(parseConfig([...CLIENT, ...DEMAND], {}).clientTlsSetting).toEqual({
      files: { cert: 'c.pem', key: 'c.key', ca: 'c-ca.pem' },
      demandCertificate: true,
    })
  })

  it('warns of what means something else in etcd: an authority alone, and an advertised wildcard', () => {
    const warnings = (...flags: string[]) => parseConfig([...CLIENT, ...flags], {}).warnings
    expect(warnings('--trusted-ca-file=ca.pem')).toEqual([expect.stringMatching(/alone demands no certificates/)])
    expect(warnings('--advertise-client-urls=https://0.0.0.0:2379')).toEqual([expect.stringMatching(/names no host/)])
    expect([warnings(), warnings(...DEMAND), warnings('--trusted-ca-file=ca.pem', '--client-cert-auth=false')].flat()).toEqual([])
  })

  it('is all that an address beyond loopback needs, where certificates are demanded', () => {
    const everywhere = ['--listen-client-urls=https://0.0.0.0:2379', '--advertise-client-urls=https://db.example.org:2379']
    const config = parseConfig([...everywhere, ...CLIENT.slice(1), ...DEMAND], {})
    expect(config).toMatchObject({ insecure: false, advertiseClient: 'db.example.org:2379' })
    expect(() => parseConfig([...everywhere, ...CLIENT.slice(1)], {})).toThrow(/nobody has to prove who they are/)
    const peers = ['--listen-peer-urls=https://10.0.0.1:2380', '--initial-cluster=default=https://10.0.0.1:2380']
    expect(parseConfig([...peers, ...PEER.slice(1)], {}).members[0]?.address).toBe('10.0.0.1:2380')
  })

  it.each([
    [['--cert-file=c.pem'], /^--cert-file is for TLS, and --listen-client-urls is not https:\/\/$/],
    [['--client-cert-auth'], /^--client-cert-auth is for TLS, and/],
    [['--peer-trusted-ca-file=x'], /^--peer-trusted-ca-file is for TLS, and --listen-peer-urls is not https/],
    [CLIENT.slice(0, 2), /--cert-file and --key-file must name certificate and key/],
    [[...CLIENT, '--client-cert-auth'], /--client-cert-auth demands certificates: --trusted-ca-file must name/],
    [PEER.slice(0, 3), /members prove to each other who they are: --peer-trusted-ca-file must name/],
    [
      [...CLIENT, '--advertise-client-urls=http://a:2379'],
      /^--advertise-client-urls "http:\/\/a:2379" must begin with https:\/\/, as --listen-client-urls does$/,
    ],
    [
      ['--initial-cluster=default=https://127.0.0.1:2380'],
      /^--initial-cluster: default "https:.* must begin with http:\/\/, as --listen-peer-urls/,
    ],
    [[...PEER, '--initial-cluster=default=http://127.0.0.1:2380'], /must begin with https:\/\//],
    [['--join=https://a:1'], /^--join "https:\/\/a:1" must begin with http:/],
  ])('refuses %j', (flags, message) => {
    expect(() => parseConfig(flags, {})).toThrow(expect.objectContaining({ code: 'CONFIG', message: expect.stringMatching(message) }))
  })
})
