import { MemberCluster } from 'member-cluster'
import { expect, it, onTestFinished } from 'vitest'
import { connect } from './connect.js'

it("more watches than a connection has streams stop neither each other nor the store's calls", async () => {
  const cluster = await MemberCluster.start(1, {}, ['--max-concurrent-streams=8'])
  onTestFinished(() => cluster.close())
  await cluster.ready()
  const store = await connect({ endpoints: cluster.endpoints, protocol: 'etcd' })
  onTestFinished(() => store.close())
  const watches = await Promise.all(Array.from({ length: 20 }, () => store.startWatch('key')))
  await (await store.lock('printer')).release()
  const { revision } = await store.put('key', 'v')
  for (const watch of watches) expect(await watch.next()).toMatchObject({ value: { revision } })
})
