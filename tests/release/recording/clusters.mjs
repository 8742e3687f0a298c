/** Fixtures of several `balsad`. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdirSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { sleep, until } from '../../support/local-cluster.mjs'
import { contents, LASTING_MS, using } from '../fixture-programs.mjs'
import { clusterVersionOf } from '../released-build.mjs'
import { fill, hasText, UNAPPLIED } from './keys.mjs'
import { balsactl, restart, startOld } from './members.mjs'

const UNCOMMITTED = 'no majority has this value'
const hasFirstSegment = ({ dataDir }) => readdirSync(dataDir).some((name) => name.startsWith('wal-0000000000000001.'))

/**
 * Three killed members. `behind` lacks entries that the others have deleted. `follower` has all committed entries, and `leader` one more,
 * which was never acknowledged.
 */
export async function cluster(old, flags = []) {
  const three = await startOld(old, { flags: ['--max-log-bytes=65536', ...flags] })
  const leader = await until(() => three.leader(), { what: 'a leader' })
  const [follower, behind] = three.members.filter((each) => each !== leader)
  const store = await old.balsa.connect({ endpoints: [leader.endpoint], deadlineMs: 60_000 })
  await fill(store)
  await three.kill(behind)
  // A restart reads every segment that is on the disk, so only deleting one makes a snapshot necessary.
  const isCompacted = async () => {
    await store.put('bulk', Buffer.alloc(500_000, 1))
    return !hasFirstSegment(leader) && !hasFirstSegment(follower)
  }
  await until(isCompacted, { what: 'log compaction', timeoutMs: 180_000, intervalMs: 200 })
  if (old.isAtLeast('0.11.0')) await Promise.all([1, 2, 3].map((at) => store.put(`lasting/${at}`, 'v', { ttlMs: LASTING_MS })))
  await store.put('last', UNAPPLIED)
  const { clusterVersion } = await three.status(leader)
  const committed = await contents(store)
  await three.kill(follower)
  store.put('uncommitted', UNCOMMITTED).catch(() => undefined)
  await until(() => hasText(leader.dataDir, UNCOMMITTED), { what: 'the uncommitted entry' })
  await three.kill(leader)
  assert.ok(hasText(follower.dataDir, UNAPPLIED) && !hasText(follower.dataDir, UNCOMMITTED))
  return { committed, clusterVersion, leader: leader.name, follower: follower.name, behind: behind.name }
}

/** The same, held at the cluster version before the release's own. */
export const held = (old) => cluster(old, [`--max-cluster-version=${clusterVersionOf(old.release) - 1}`])

/** Two killed members and their witness, n3. */
export async function witness(old) {
  const two = await startOld(old, { size: 2 })
  const n3 = await two.reserve(3)
  const call = ['--endpoints', two.endpoints.join(), '--timeout', '60s']
  balsactl(old, ...call, 'member', 'add', 'n3', `http://127.0.0.1:${n3.peerPort}`, '--witness', '--no-wait')
  await restart(two, n3)
  const isVoter = () => /n3.*witness/.test(String(balsactl(old, ...call, 'member', 'list')))
  await until(isVoter, { what: 'the witness to vote', intervalMs: 500 })
  const expected = await using(old.balsa.connect({ endpoints: two.endpoints }), (store) => fill(store).then(() => contents(store)))
  await Promise.all([...two.members, n3].map((each) => two.kill(each)))
  return expected
}

/** Listens in a member's place, and returns in base64 what the first caller sends before it waits for a response. */
async function firstBytesAt(port) {
  const [socket] = await once(createServer().listen(port, '127.0.0.1'), 'connection')
  const chunks = []
  socket.on('data', (chunk) => chunks.push(chunk))
  await sleep(500)
  return Buffer.concat(chunks).toString('base64')
}

/** The directory of a killed member, n2, and the bytes with which its peer and a client open a connection to it. */
export async function hellos(old) {
  const two = await startOld(old, { size: 2 })
  const [n1, n2] = two.members
  await two.kill(n2)
  const peer = await firstBytesAt(n2.peerPort)
  await two.kill(n1)
  rmSync(n1.dataDir, { recursive: true })
  const client = firstBytesAt(n2.clientPort)
  old.balsa.connect({ endpoints: [n2.endpoint], protocol: 'balsa' }).catch(() => undefined)
  return { peer, client: await client }
}
