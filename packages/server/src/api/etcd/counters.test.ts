import { BalsaError, ManualClock } from '@balsa/raft'
import { expect, it, vi } from 'vitest'
import { EtcdCounters } from './counters.js'

it('counts slow and failed reads, and heartbeats that a blocked event loop delays', () => {
  const [counters, clock] = [new EtcdCounters(), new ManualClock()]
  for (const ms of [1, 600]) counters.countRead(ms)
  for (const code of ['DEADLINE', 'PERMISSION_DENIED'] as const) counters.countFailedRead(new BalsaError(code, ''))
  counters.watchHeartbeats(clock, 50, () => 2)
  clock.advance(50)
  const now = clock.now.bind(clock)
  vi.spyOn(clock, 'now').mockImplementation(() => now() + 200)
  clock.advance(50)
  counters.close()
  expect(counters.render().match(/^etcd\w+ [1-9].*/gm)).toEqual([
    'etcd_server_slow_read_indexes_total 1',
    'etcd_server_read_indexes_failed_total 1',
    'etcd_server_heartbeat_send_failures_total 2',
  ])
})
