import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { parseConfig } from './config.js'

function parse(content: string | Buffer, flags: readonly string[] = [], environment = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'balsa-config-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  writeFileSync(join(directory, 'etcd.yml'), content)
  return parseConfig(['--config-file', join(directory, 'etcd.yml'), ...flags], environment)
}

const FILE = `name: 007
wal-dir:
initial-cluster: ''
listen-client-urls: [https://127.0.0.1:2379, 'https://10.0.0.1:2379']
listen-peer-urls: https://127.0.0.1:2380
experimental-watch-progress-notify-interval: 5000000000
grpc-keepalive-interval: 1m
quota-backend-bytes: 2GB
proxy: off
client-transport-security: &tls
  client-cert-auth: yes
  trusted-ca-file: ca.crt
  cert-file: a.crt
  key-file: a.key
peer-transport-security:
  cert-file: peer.crt
  <<: *tls
  allowed-cn: [a, b]
`

it.each([
  ['plain', FILE],
  ['with a byte order mark and CRLF', `\ufeff${FILE.replaceAll('\n', '\r\n')}`],
])('reads a config file (%s)', (_how, content) => {
  expect(parse(content)).toMatchObject({
    name: '007',
    advertiseClient: '10.0.0.1:2379',
    watchProgressIntervalMs: 5000,
    grpcLimits: { keepAliveMs: 60_000 },
    quotaBackendBytes: 2e9,
    clientTlsSetting: { demandCertificate: true, files: { cert: 'a.crt' } },
    peerTlsSetting: { files: { cert: 'peer.crt', key: 'a.key' }, policy: { allowedNames: ['a', 'b'] } },
    warnings: [],
  })
})

it("lets a config file replace etcd's flags and variables but not Balsa's own, and warns about ignored settings", () => {
  const config = parse('{"name": "file",\n"logger": "zap", "vendor-extension": 1}', ['--name=flag', '--insecure'], {
    ETCD_DATA_DIR: 'x',
    BALSA_LOG_LEVEL: 'warn',
  })
  expect(config).toMatchObject({ name: 'file', dataDir: 'file.balsa', insecure: true, logLevel: 'warn' })
  expect(config.warnings).toEqual(
    [
      /^ETCD_DATA_DIR is ignored/,
      /^--name is ignored/,
      /line 2: unknown key "vendor-extension"/,
      /line 2: --logger is ignored/,
      /^--insecure is not needed/,
    ].map((text) => expect.stringMatching(text)),
  )
})

it.each([
  ['DATA-DIR: a', /line 1: unknown key "DATA-DIR": did you mean data-dir/],
  ['name: a\nsocket-options:\n\treuse-port: true', /line 3: invalid YAML: Tabs/],
  ['name: a\ndata-dir: "x\nlogger: zap\ncors: x\n', /line 2: invalid YAML: Missing closing/],
  ['name: a\n---\nname: b', /line 2: .*more than one document/],
  ['ETCD_NAME=a', /line 1: expected "key: value"/],
  ['name: a\ndata_dir: x', /line 2: unknown key "data_dir": did you mean data-dir/],
  ['client-transport-security:\n  client-cert-auht: true', /line 2: .*did you mean client-cert-auth/],
  ['\n\nheartbeat-interval: fast', /line 3: --heartbeat-interval must be an integer.*"fast"/],
  ['\nname: [a, b]', /line 2: name must be a single value/],
  ['\ncors: *all', /line 2: the alias has no anchor/],
  ['\nlisten-peer-urls: http://a', /line 2: --listen-peer-urls: .*no port/],
  ['\nforce-new-cluster: yes', /line 2: --force-new-cluster is not supported/],
  [Buffer.from('\nname: café', 'latin1'), /is not UTF-8/],
  [Buffer.from('\ufeffname: a', 'utf16le'), /is not UTF-8/],
])('reports the line and the cause for %j', (content, message) => {
  expect(() => parse(content)).toThrow(expect.objectContaining({ code: 'CONFIG', message: expect.stringMatching(message) }))
})

it('accepts a repeated key and an empty discovery section, as etcd does', () => {
  expect(parse('name: a\nname: b\ndiscovery-config: {}')).toMatchObject({
    name: 'b',
    warnings: [expect.stringContaining('line 2: "name" is repeated')],
  })
})
