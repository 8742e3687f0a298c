import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { connect } from '../../node/src/connect.js'
import { type MemberCluster, readyCluster } from '../../node/src/local-cluster.test-support.js'
import { pem, pemFile } from '../../node/src/tls.test-support.js'
import { run } from './cli.test-support.js'
import type { TlsFlags } from './options.js'
import { readTls } from './tls.js'

const [CA, CERT, KEY] = [pemFile('ca.pem'), pemFile('client.pem'), pemFile('client.key')]
const HTTPS = ['https://localhost:1']

describe('readTls', () => {
  it('reads the given files, and returns no options without flags', () => {
    expect(readTls({}, ['localhost:1'])).toEqual({})
    expect(readTls({ cacert: CA }, HTTPS)).toEqual({ ca: pem('ca.pem') })
    expect(readTls({ cert: CERT, key: KEY }, HTTPS)).toEqual({ cert: pem('client.pem'), key: pem('client.key') })
  })

  it.each([
    [{ cacert: CA }, ['localhost:1'], /require https:\/\/ endpoints/],
    [{ cert: CERT }, HTTPS, /--cert and --key must be given together/],
    [{ key: KEY }, HTTPS, /--cert and --key must be given together/],
    [{ cacert: '/no/such/file' }, HTTPS, /^--cacert: \/no\/such\/file cannot be read: ENOENT/],
    [{ cacert: KEY }, HTTPS, /^--cacert: .*client\.key holds no certificate in PEM/],
    [{ cert: CERT, key: CERT }, HTTPS, /^--key: .*client\.pem holds no private key in PEM/],
    [{ cert: CERT, key: pemFile('server.key') }, HTTPS, /client\.pem, .*server\.key cannot be used: .*key values mismatch/],
  ])('readTls rejects the flags %j with the endpoints %j', (flags, endpoints, text) => {
    expect(() => readTls(flags, endpoints)).toThrow(text)
  })

  it('uses the given flag prefix in its errors', () => {
    const read = (flags: TlsFlags, endpoints = HTTPS) => readTls(flags, endpoints, '--from-')
    expect(() => read({ cert: CERT })).toThrow('--from-cert and --from-key must be given together')
    expect(() => read({ cacert: '/no/such/file' })).toThrow(/^--from-cacert: \/no\/such\/file cannot be read: ENOENT/)
    expect(() => read({ cacert: CA }, ['localhost:1'])).toThrow(/^--from-cacert, .* require https:\/\/ endpoints/)
  })
})

describe('a cluster that requires TLS client certificates', () => {
  let secure: MemberCluster
  let plain: MemberCluster
  const certificates = ['--cacert', CA, '--cert', CERT, '--key', KEY]

  beforeAll(async () => {
    ;[secure, plain] = await Promise.all([readyCluster(3, true), readyCluster(1)])
  })

  afterAll(() => Promise.all([secure.close(), plain.close()]))

  const balsactl = (timeout: string, ...args: readonly string[]) =>
    run([...args, '--endpoints', secure.endpoints.join(','), '--timeout', timeout])

  it.each(['balsa', 'etcd'] as const)('connect() reaches a mutual TLS cluster with protocol %s', async (protocol) => {
    const tls = { ca: pem('ca.pem'), cert: pem('client.pem'), key: pem('client.key') }
    const options = { endpoints: secure.endpoints, tls }
    await using store = protocol === 'etcd' ? await connect({ ...options, protocol }) : await connect(options)
    await store.put('a', protocol)
    expect((await store.get('a'))?.text()).toBe(protocol)
  })

  it('connect() rejects mixed schemes, and TLS options for plain endpoints', async () => {
    await expect(connect({ endpoints: [...secure.endpoints, ...plain.endpoints] })).rejects.toThrow(/cannot mix https/)
    await expect(connect({ endpoints: plain.endpoints, tls: {} })).rejects.toThrow(/tls option requires https:\/\/ endpoints/)
  })

  it('balsactl explains that https:// or a client certificate is missing', async () => {
    const endpoints = secure.endpoints[0]?.replace('https://', '') ?? ''
    const inTheClear = (...args: readonly string[]) => run([...args, '--endpoints', endpoints, '--timeout', '1s'])
    expect((await inTheClear('get', 'a')).err).toContain('needs https://')
    expect((await inTheClear('status')).out).toContain('needs https://')
    expect((await balsactl('5s', 'status', '--cacert', CA)).out).toMatch(/\ttlsv13 alert certificate required\n/)
  })

  it.each([[[]], [['--etcd']]])('balsactl reads, writes and watches over mutual TLS with the extra flags %j', async (protocol) => {
    const flags = [...certificates, ...protocol]
    expect(await balsactl('20s', 'put', 'b', '2', ...flags)).toMatchObject({ code: 0, out: 'OK\n' })
    expect(await balsactl('20s', 'get', 'b', ...flags)).toMatchObject({ code: 0, out: '2\n' })
    expect((await balsactl('20s', 'watch', 'b', '--rev', '1', '--limit', '1', ...flags)).out).toMatch(/\tput\tb\t2\n$/)
  })

  it('the status, health and member commands work over mutual TLS', async () => {
    expect((await balsactl('20s', 'status', ...certificates)).out.match(/\tready\n/g)).toHaveLength(3)
    expect((await balsactl('20s', 'endpoint', 'health', ...certificates)).out.match(/\thealthy\t/g)).toHaveLength(3)
    const added = await balsactl('20s', 'member', 'add', 'n4', '127.0.0.1:9', '--learner', '--no-wait', ...certificates)
    expect(added).toMatchObject({ code: 0, out: expect.stringMatching(/--listen-peer-urls https:\/\/127\.0\.0\.1:9 .*--cert-file CERT/) })
    expect(await balsactl('20s', 'member', 'remove', 'n4', ...certificates)).toMatchObject({ code: 0 })
  })

  it('migrate copies to and from a TLS cluster, and the --to-* TLS flags override the common ones', async () => {
    const there = ['migrate', '--from', secure.endpoints.join(','), '--to', plain.endpoints.join(','), '--once', '--finish']
    expect(await run([...there, ...certificates])).toMatchObject({ code: 0, out: expect.stringContaining('both are equal') })
    expect((await run(['get', '--endpoints', plain.endpoints.join(','), 'b'])).out).toBe('2\n')
    const back = ['migrate', '--from', plain.endpoints.join(','), '--to', secure.endpoints.join(','), '--once', '--finish', '--force']
    const ofTarget = ['--to-cacert', CA, '--to-cert', CERT, '--to-key', KEY]
    const moved = await run([...back, '--cacert', CERT, ...ofTarget])
    expect(moved).toMatchObject({ code: 0, out: expect.stringContaining('both are equal') })
    expect(await run([...back, '--from-cacert', CA])).toMatchObject({
      code: 2,
      err: expect.stringContaining('--from-cacert, --from-cert and'),
    })
    expect(await run([...back, '--to-cert', CERT])).toMatchObject({
      code: 2,
      err: expect.stringContaining('--to-cert and --to-key must be given together'),
    })
  })

  it('reports an untrusted server certificate, and a missing client certificate', async () => {
    for (const protocol of [[], ['--etcd']]) {
      const get = ['get', 'b', ...protocol]
      expect(await balsactl('1s', ...get)).toMatchObject({ code: 4, err: expect.stringMatching(/unable to verify|self.signed/i) })
      expect(await balsactl('1s', ...get, '--cacert', CA)).toMatchObject({
        code: 4,
        err: expect.stringMatching(/certificate required[\s\S]*Next: check .*--cert/),
      })
    }
  })
})
