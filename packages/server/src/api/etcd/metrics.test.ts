import { expect, it } from 'vitest'
import { LocalStore } from './local-store.test-support.js'
import { createMemberMetrics } from '../../base/metrics/member-metrics.js'
import { etcdMetrics } from './metrics.js'

const figures = { pendingProposals: 1, failedProposals: 2, leaderChanges: 3, watchers: 4 }

it("exports the metrics that etcd's alerts use, under etcd's names", async () => {
  const store = new LocalStore()
  await store.execute({ type: 'put', stamp: null, key: Uint8Array.of(1), value: Uint8Array.of(2, 3) })
  const text = (leaderId: number | null) =>
    etcdMetrics({
      ...figures,
      quotaBytes: 5000,
      diskFreeBytes: null,
      metrics: createMemberMetrics(),
      status: { ...store.status(), leaderId },
      stats: store.machine.query({ type: 'stats' }),
      disk: store.machine.disk,
    })
  const lines = text(store.memberId).split('\n')
  expect(lines).toContain('etcd_server_has_leader 1')
  expect(lines).toContain('etcd_server_is_leader 1')
  expect(lines).toContain('etcd_server_leader_changes_seen_total 3')
  expect(lines).toContain('etcd_debugging_mvcc_current_revision 2')
  expect(lines).toContain('etcd_server_id{server_id="2000"} 1')
  expect(lines).toContain('etcd_server_quota_backend_bytes 5000')
  expect(lines).toContain('etcd_disk_wal_fsync_duration_seconds_count 0')
  expect(text(null)).toContain('etcd_server_has_leader 0\n')
  for (const line of lines) expect(line).toMatch(/^(?:# (?:HELP|TYPE) \w+ .+|\w+(?:\{(?:,?\w+="[\w.+]+")+\})? \d+|)$/)
})

it.each([
  { quotaBytes: 256, usedBytes: 150, percent: 59 },
  { quotaBytes: 256, usedBytes: 250, percent: 98 },
  { quotaBytes: Number.POSITIVE_INFINITY, usedBytes: 150, percent: 75 },
])(
  "gives etcd's alert on low space the share at which writes are refused, with 300 in files (%o)",
  ({ quotaBytes, usedBytes, percent }) => {
    const store = new LocalStore()
    const text = etcdMetrics({
      ...figures,
      quotaBytes,
      diskFreeBytes: 100,
      metrics: createMemberMetrics(),
      status: store.status(),
      stats: store.machine.query({ type: 'stats' }),
      disk: { usedBytes, totalBytes: 300 },
    })
    const valueOf = (name: string): number => Number(new RegExp(`^${name} (\\d+)`, 'm').exec(text)?.[1])
    expect(Math.round((100 * valueOf('etcd_mvcc_db_total_size_in_bytes')) / valueOf('etcd_server_quota_backend_bytes'))).toBe(percent)
  },
)
