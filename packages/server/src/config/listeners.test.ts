import { expect, it } from 'vitest'
import { parseConfig } from './config.js'

const MTLS = ['--cert-file=c', '--key-file=k', '--trusted-ca-file=ca', '--client-cert-auth']

it('gives each listen URL its own scheme and set of served protocols', () => {
  const flags = ['--listen-client-urls=unix:///run/b.sock,https://10.0.0.1:2379', '--listen-metrics-urls=http://localhost:2381']
  const config = parseConfig([...flags, ...MTLS], {})
  expect([config.listenClient, ...(config.moreClientListeners ?? [])]).toEqual([
    { host: 'localhost', port: 0, path: '/run/b.sock', plain: true },
    { host: '10.0.0.1', port: 2379 },
    { host: 'localhost', port: 2381, plain: true, serves: 'metrics' },
  ])
  expect(config.advertiseClient).toBe('10.0.0.1:2379')
})

it('opens one socket for listen URLs with overlapping addresses', () => {
  const flags = [
    '--listen-client-urls=http://localhost:1,http://0.0.0.0:1,http://[::]:1',
    '--advertise-client-urls=http://a:1',
    '--insecure',
  ]
  expect(parseConfig(flags, {})).toMatchObject({ listenClient: { host: '0.0.0.0', dualStack: true }, moreClientListeners: [] })
})

it.each([
  [['--listen-client-urls=https://10.0.0.1:2379,http://10.0.0.1:4001', ...MTLS]],
  [['--listen-client-urls=https://10.0.0.1:2379', '--auto-tls']],
  [['--listen-peer-urls=https://10.0.0.1:2380', '--peer-auto-tls']],
  [['--listen-peer-urls=https://10.0.0.1:2380', '--peer-cert-file=c', '--peer-key-file=k']],
  [['--listen-peer-urls=http://10.0.0.1:2380', '--peer-cert-file=c', '--peer-key-file=k', '--peer-trusted-ca-file=ca']],
  [['--listen-client-http-urls=http://10.0.0.1:2382', '--peer-secret-file=s']],
])('needs --insecure for %j', (flags) => {
  expect(() => parseConfig(flags, {})).toThrow('has no authentication')
  expect(parseConfig([...flags, '--insecure'], {}).warnings).toContainEqual(
    expect.stringMatching(/^--insecure leaves --listen-\S+ https?:..10.0.0.1:\d+ open/),
  )
})

it('counts a peer secret as authentication', () => {
  expect(parseConfig(['--listen-peer-urls=http://10.0.0.1:2380', '--peer-secret-file=s'], {}).peerSecretFile).toBe('s')
})

it('opens a public metrics listener while the client listener still requires certificates', () => {
  const flags = ['--listen-client-urls=https://10.0.0.1:2379', ...MTLS.slice(0, 3), '--listen-metrics-urls=http://0.0.0.0:2381']
  const { clientTlsSetting, warnings } = parseConfig(flags, {})
  expect(clientTlsSetting?.demandCertificate).toBe(true)
  expect(warnings).toEqual(['--listen-metrics-urls http://0.0.0.0:2381 serves metrics and health checks to anyone who reaches it'])
  const insecure = (flag: string) => parseConfig([...flags, '--insecure', flag], {}).warnings.join()
  expect(insecure('--client-cert-auth=false')).toContain('--insecure leaves --listen-client-urls https://10.0.0.1:2379 open')
  expect(insecure('--client-cert-auth')).toContain('--insecure is not needed')
})
