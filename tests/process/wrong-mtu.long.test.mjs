// @ts-check
/** A host whose large packets are dropped: beside etcd, and among members of an earlier release. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { currentEtcd } from '../compat/programs.mjs'
import { clusterVersionOf, PREVIOUS, releasedBuild } from '../release/released-build.mjs'
import { BALSAD, sleep, until } from '../support/local-cluster.mjs'
import { scratch } from './deployment.mjs'
import { skip, startCluster } from './wrong-mtu.mjs'

const CURRENT = [process.execPath, BALSAD, '--insecure']

test("reports how etcd fares when the leader's large packets are dropped", { skip }, async (t) => {
  await currentEtcd()
  const { leader, request, breakLeader } = await startCluster(scratch(t), Array(3).fill(['etcd']))
  const seconds = await breakLeader()
  t.diagnostic(seconds === null ? 'writes did not resume' : `writes resumed after ${seconds.toFixed(1)} s`)
  const health = await request(leader, '/health')
  t.diagnostic(`the former leader's /health: ${health}`)
  assert.match(health, /"health"/)
})

test(`a healthy leader stays beside a follower with a wrong MTU, in a cluster with a member of ${PREVIOUS}`, { skip }, async (t) => {
  // Otherwise two members that elect a leader before the third has connected would start the new cluster at their own version.
  const held = [...CURRENT, `--max-cluster-version=${clusterVersionOf(PREVIOUS)}`]
  const commands = [held, held, [process.execPath, releasedBuild().balsad, '--insecure']]
  const { leader, follower, put, status, dropLarge } = await startCluster(scratch(t), commands)
  const before = await status(leader)
  await dropLarge(follower)
  await until(() => put(leader, 2000), { what: 'a large write' })
  // A leader would have stepped down within this time.
  await sleep(20_000)
  assert.deepEqual(await status(leader), before)
})
