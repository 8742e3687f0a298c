import { expect, it } from 'vitest'
import { parseConfig } from './config.js'

it('refuses a value from an environment file with CRLF line endings', () => {
  expect(() => parseConfig([], { BALSA_DATA_DIR: 'data\r' })).toThrow('BALSA_DATA_DIR contains a carriage return: "data\\r"')
})

it('reads the first variable of an environment file with a byte order mark', () => {
  expect(parseConfig([], { '\ufeffETCD_DATA_DIR': 'data' }).dataDir).toBe('data')
})

it('uses the last value of a repeated flag, with a warning', () => {
  expect(parseConfig(['--name=a', '-name', 'b'], {})).toMatchObject({ name: 'b', warnings: [expect.stringContaining('more than once')] })
})

it.each(['enable-v2', 'unsafe-no-fsync', 'pre-vote', 'experimental-memory-mlock', 'discovery-password'])(
  'warns about --%s, without its value',
  (name) => {
    const { warnings } = parseConfig([`--${name}=hunter2`], {})
    expect(warnings).toEqual([expect.stringContaining(`--${name} is ignored: `)])
    expect(warnings[0]).not.toContain('hunter2')
  },
)

it('refuses discovery flags at bootstrap, where ignoring them would split the cluster, and only warns on a restart', () => {
  expect(() => parseConfig([], { ETCD_DISCOVERY_SRV: 'example.org' })).toThrow('ETCD_DISCOVERY_SRV is not supported')
  expect(parseConfig(['--discovery-srv=example.org'], {}, () => true).warnings).toHaveLength(1)
})
