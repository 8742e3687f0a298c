import { BalsaError } from '@balsa/raft'
import { expect, it } from 'vitest'
import { EtcdCounters } from './counters.js'

it('counts slow and failed reads', () => {
  const counters = new EtcdCounters()
  for (const ms of [1, 600]) counters.countRead(ms)
  for (const code of ['DEADLINE', 'PERMISSION_DENIED'] as const) counters.countFailedRead(new BalsaError(code, ''))
  expect(counters.render(2).match(/^etcd\w+ [1-9].*/gm)).toEqual([
    'etcd_server_slow_read_indexes_total 1',
    'etcd_server_read_indexes_failed_total 1',
    'etcd_server_heartbeat_send_failures_total 2',
  ])
})
