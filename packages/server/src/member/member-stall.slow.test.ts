import { once } from 'node:events'
import { connect } from 'node:http2'
import { NodeFileSystem } from '@balsa/host'
import { expect, it, onTestFinished } from 'vitest'
import { eventually, MemberCluster } from './member-cluster.test-support.js'
import type { Member } from './member.js'

class HangingFileSystem extends NodeFileSystem {
  isHung = false

  override async open(...given: Parameters<NodeFileSystem['open']>) {
    const handle = await super.open(...given)
    const datasync = handle.datasync.bind(handle)
    handle.datasync = () => eventually(() => !this.isHung).then(() => datasync() ?? undefined)
    return handle
  }
}

const post = ({ clientAddress }: Member, path: string, body: object) =>
  fetch(`http://${clientAddress}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })

it('a member whose disk hangs reports it, and fails etcd calls with UNAVAILABLE', { timeout: 60_000 }, async () => {
  const disks = [0, 1, 2].map(() => new HangingFileSystem())
  const logged: string[] = []
  const log = (_fields: object, message: string) => void logged.push(message)
  const logger = { debug: log, info: log, warn: log, error: log, child: () => logger }
  const cluster = await MemberCluster.start(3, (at) => ({ fileSystem: disks[at] ?? new NodeFileSystem(), logger, electionTimeoutMs: 1000 }))
  const hang = (member?: Member) => disks.forEach((disk, at) => (disk.isHung = cluster.members[at] === member))
  onTestFinished(() => {
    hang()
    return cluster.close()
  })
  await cluster.ready()
  const [leader, follower] = [cluster.leader(), cluster.follower()]
  const key = btoa('k')
  await post(leader, 'lock/lock', { name: key })
  const waiting = [post(follower, 'lock/lock', { name: key }), post(follower, 'watch', { create_request: { key } })]
  await eventually(() => follower.status().keys === 2)
  const session = connect(`http://${follower.clientAddress}`)
  const goaway = once(session, 'goaway')

  hang(follower)
  for (let count = 0; count < 80; count++) await post(leader, 'kv/put', { key })
  waiting.push(post(follower, 'kv/put', { key }), post(follower, 'kv/range', { key }), post(follower, 'lease/keepalive', { ID: 1 }))
  for (const response of waiting) expect(await (await response).text()).toMatch(/code":14/)
  await goaway
  session.destroy()
  const readiness = async () => (await fetch(`http://${follower.clientAddress}/readyz`)).text()
  expect(await readiness()).toContain('not ready: the disk is stalled')
  expect(logged).toContain('the disk is stalled')

  hang()
  await eventually(async () => (await readiness()).startsWith('ready') && logged.includes('the disk has recovered'))
  expect((await post(follower, 'kv/put', { key })).status).toBe(200)
})
