import { describe, expect, it } from 'vitest'
import { readClusterOptions } from './cluster-options.js'

const remote = { id: 'b', members: { b: 'host2:7001', a: 'host1:7001' } }
const secret = 's'.repeat(32)

describe('readClusterOptions', () => {
  it('accepts a non-loopback address with a secret, and returns plain data that a worker can receive', () => {
    const cluster = structuredClone(readClusterOptions({ ...remote, secret }))
    expect(cluster).toMatchObject({ founding: [{ name: 'a' }, { name: 'b' }], listen: { host: 'host2', port: 7001 }, joins: false, secret })
  })

  it.each([
    [{ secret: undefined }, /not loopback/],
    [{ secret: '', insecure: true }, /too short/],
    [{ secret, tls: {} as never }, /both set/],
    [{ tls: { cert: 'a', key: 'b' } as never }, /needs ca, cert and key/],
    [{ members: { b: 7001 as never } }, /members.b must be/],
  ])('rejects the cluster options %j', (options, message) => {
    expect(() => readClusterOptions({ ...remote, ...options })).toThrow(message)
  })
})
