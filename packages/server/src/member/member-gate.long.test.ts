/** Tests, over real sockets, members that have missed a change of rights. */
import { Client } from '@balsa/client'
import { crc32, NodeClock, NodeRandom } from '@balsa/host'
import { dialerFor } from '@balsa/host/internal'
import { invariant } from '@balsa/util/internal'
import { expect, it, onTestFinished } from 'vitest'
import { MemberCluster } from './member-cluster.test-support.js'
import { Member } from './member.js'

const [key, value] = [btoa('key'), btoa('the secret')]
const RANGE = { key, serializable: true }
const ROOT = { name: 'root', password: 'password' }
const CALLS = {
  'kv/range': RANGE,
  watch: { create_request: { key, start_revision: 1 } },
  'maintenance/snapshot': {},
  'maintenance/hash': {},
  'maintenance/hashkv': {},
  'maintenance/defragment': {},
}

/** Calls the gateway. Of a watch, it returns the text up to the first events or the cancellation. */
async function call({ clientAddress }: Member, path: string, request: object, token = ''): Promise<string> {
  const options = { method: 'POST', headers: { authorization: token }, body: JSON.stringify(request) }
  const { body } = await fetch(`http://${clientAddress}/v3/${path}`, options)
  let text = ''
  for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) if (/"events"|"canceled"/.test((text += chunk))) break
  return text
}

async function start(): Promise<MemberCluster> {
  const cluster = await MemberCluster.start(3)
  onTestFinished(() => cluster.close())
  await cluster.ready()
  return cluster
}

async function enableAuthentication(member: Member): Promise<void> {
  await call(member, 'auth/user/add', ROOT)
  await call(member, 'auth/user/grant', { user: 'root', role: 'root' })
  expect(await call(member, 'auth/enable', {})).not.toContain('error')
}

async function restart(cluster: MemberCluster, stopped: Member): Promise<Member> {
  const at = cluster.members.indexOf(stopped)
  const options = cluster.options[at]
  invariant(options !== undefined, 'the member belongs to the cluster')
  const member = await Member.start(options)
  cluster.members[at] = member
  return member
}

function clientOf({ clientAddress }: Member, login: { user: string; password: string } | null = null): Client {
  const clock = new NodeClock()
  const client = Client.open({ endpoints: [clientAddress], clock, random: new NodeRandom(), crc32, dialer: dialerFor(clock, null), login })
  onTestFinished(() => client.close())
  return client
}

it('gives anonymous callers nothing at a member that was down when authentication was enabled', async () => {
  const cluster = await start()
  const [leader, follower] = [cluster.leader(), cluster.follower()]
  await follower.close()
  await call(leader, 'kv/put', { key, value })
  // Make the log too long to be applied in one step.
  for (let count = 0; count < 8; count++) await call(leader, 'kv/put', { key: btoa('filler'), value: 'A'.repeat(1_000_000) })
  await enableAuthentication(leader)
  const member = await restart(cluster, follower)
  const responses = Promise.all(Object.entries(CALLS).map(([path, request]) => call(member, path, request)))
  await expect(clientOf(member).get('key', { consistency: 'stale' })).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  for (const response of await responses) expect.soft(response.slice(0, 1000)).toContain('user name is empty')
})

it('refuses a password at a member that is cut off, where an earlier token reads until the member restarts', async () => {
  const cluster = await start()
  const member = cluster.follower()
  await call(member, 'kv/put', { key, value })
  await enableAuthentication(member)
  const { token } = JSON.parse(await call(member, 'auth/authenticate', ROOT)) as { token: string }
  await Promise.all(cluster.others(member).map((other) => other.close()))
  const reading = clientOf(member, { user: 'root', password: 'password' }).get('key', { consistency: 'stale', deadlineMs: 4000 })
  const refused = expect(reading).rejects.toMatchObject({ family: 'refused' })
  expect(await call(member, 'auth/authenticate', ROOT)).toContain('etcdserver: no leader')
  await refused
  expect(await call(member, 'kv/range', RANGE, token)).toContain(value)
  await member.close()
  const restarted = await restart(cluster, member)
  expect(await call(restarted, 'maintenance/status', {})).toContain('dbSize')
  expect(await call(restarted, 'kv/range', RANGE, token)).toContain('etcdserver: no leader')
})

it('refuses stale reads at a restarted member that finds no leader, even if authentication is disabled', async () => {
  const cluster = await start()
  const member = cluster.follower()
  await call(member, 'kv/put', { key, value })
  await Promise.all(cluster.members.map((each) => each.close()))
  const restarted = await restart(cluster, member)
  expect(await call(restarted, 'kv/range', RANGE)).toContain('etcdserver: no leader')
})
