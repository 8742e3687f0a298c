/** Tests repair among 0.2.0 peers. They cannot send their state to a damaged member, so that member resets its log instead. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from 'balsa'
import { BALSAD, until } from '../support/local-cluster.mjs'
import { releasedBuild } from './released-build.mjs'
import { startCluster } from './support.mjs'

const timeoutMs = 90_000

test('a member that has lost its snapshot recovers among 0.2.0 peers', async (t) => {
  const cluster = await startCluster(t, { program: releasedBuild('0.2.0').balsad, flags: ['--max-log-bytes', '1000000'] })
  const member = cluster.member('n3')
  const store = await connect({ endpoints: cluster.endpoints, deadlineMs: timeoutMs })
  t.after(() => store.close())
  await store.put('a', 'b')
  const isCompacted = () => !readdirSync(member.dataDir).some((name) => name.startsWith('wal-0000000000000001.'))
  await until(() => store.put('large', Buffer.alloc(512 * 1024)).then(isCompacted), { what: 'log compaction', timeoutMs })
  await store.close()
  await cluster.stop(member, timeoutMs)
  for (const name of readdirSync(member.dataDir)) if (name.endsWith('.snap')) rmSync(join(member.dataDir, name))
  await cluster.start(Object.assign(member, { program: BALSAD }))
  await cluster.ready(member, timeoutMs)
  const response = await fetch(`http://${member.endpoint}/v3/kv/range`, { method: 'POST', body: '{"key":"YQ=="}' })
  assert.equal((await response.json()).kvs[0].value, btoa('b'))
  assert.match(readFileSync(member.logFile, 'utf8'), /fetching the state from the leader/)
})
