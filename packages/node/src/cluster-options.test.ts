import { afterEach, describe, expect, it, vi } from 'vitest'
import { readClusterOptions } from './cluster-options.js'

const remote = { id: 'b', members: { b: 'host2:7001', a: 'host1:7001' } }
const secret = 's'.repeat(32)

describe('readClusterOptions', () => {
  it('accepts a non-loopback address with a secret, and returns plain data that a worker can receive', () => {
    const cluster = structuredClone(readClusterOptions({ ...remote, secret }))
    expect(cluster).toMatchObject({ founding: [{ name: 'a' }, { name: 'b' }], listen: { host: 'host2', port: 7001 }, joins: false, secret })
  })

  it.each([
    [{ insecure: false }, /needs secret, tls or insecure/],
    [{ secret: '', insecure: true }, /too short/],
    [{ secret, tls: {} as never }, /both set/],
    [{ tls: { cert: 'a', key: 'b' } as never }, /needs ca, cert and key/],
    [{ members: { b: 7001 as never } }, /members.b must be/],
  ])('rejects the cluster options %j', (options, message) => {
    expect(() => readClusterOptions({ ...remote, ...options })).toThrow(message)
  })
})

describe('the environment', () => {
  const local = { id: 'a', members: { a: '127.0.0.1:7001' } }
  afterEach(() => void vi.unstubAllEnvs())

  it.each(['', 'false'])('with no secret and BALSA_INSECURE=%s, loopback is refused, with both ways to go on', (value) => {
    vi.stubEnv('BALSA_INSECURE', value)
    const hint = expect.stringMatching(/BALSA_SECRET.*BALSA_INSECURE=true/)
    expect(() => readClusterOptions(local)).toThrow(expect.objectContaining({ code: 'CONFIG', hint }))
  })

  it('BALSA_INSECURE allows a cluster without a secret, but does not turn off BALSA_SECRET', () => {
    vi.stubEnv('BALSA_INSECURE', 'true')
    expect(readClusterOptions(local).secret).toBeUndefined()
    vi.stubEnv('BALSA_SECRET', secret)
    expect(readClusterOptions(local).secret).toBe(secret)
  })

  it('BALSA_SECRET does not overrule what the program has chosen', () => {
    vi.stubEnv('BALSA_SECRET', secret)
    expect(readClusterOptions({ ...local, secret: 'o'.repeat(32) }).secret).toBe('o'.repeat(32))
    expect(readClusterOptions({ ...local, insecure: true }).secret).toBeUndefined()
    expect(readClusterOptions({ ...local, tlsFiles: { ca: 'ca', cert: 'cert', key: 'key' } }).secret).toBeUndefined()
  })
})
