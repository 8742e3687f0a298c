import { expect, it } from 'vitest'
import { parseConfig } from './config.js'

it.each([
  ['--quota-backend-bytes=2GB', { quotaBackendBytes: 2e9 }],
  ['--quota-backend-bytes=1.5 GiB', { quotaBackendBytes: 1.5 * 2 ** 30 }],
  ['--max-history-bytes=8Gi', { maxHistoryBytes: 2 ** 33 }],
  ['--election-timeout=1s', { electionTimeoutMs: 1000 }],
  ['--heartbeat-interval=200ms', { heartbeatIntervalMs: 200, electionTimeoutMs: 1000 }],
  ['--log-level=INFO', { logLevel: 'info' }],
  ['--log-level=fatal', { logLevel: 'error' }],
  ['--log-format=console', { logFormat: 'pretty' }],
  ['--insecure=True', { insecure: true }],
  ['--automatic-transfer=0', { automaticTransfer: false }],
  ['--max-concurrent-streams=7', { grpcLimits: { maxConcurrentStreams: 7 } }],
  ['--watch-progress-notify-interval=1ms', { watchProgressIntervalMs: 100 }],
])('reads %s', (flag, expected) => expect(parseConfig([flag], {})).toMatchObject(expected))

it.each([
  '--max-txn-ops=1k',
  '--max-log-bytes=1s',
  '--election-timeout=1MB',
  '--grpc-keepalive-timeout=5',
  '--client-cert-auth=',
  '--log-level=constructor',
])('refuses %s', (flag) => expect(() => parseConfig([flag], {})).toThrow(`${flag.split('=')[0]} must be`))
