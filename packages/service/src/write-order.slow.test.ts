import { describe, expect, it } from 'vitest'
import { ServiceCluster } from './service-cluster.test-support.js'

const WRITES = 200

describe.each([
  ['the newest release', [9, 9, 9]],
  ['a mixed deploy', [9, 8, 8]],
])('write order across a leader failure with %s', (_, versions) => {
  it.each(['embedded', 'connected'] as const)('applies the writes of one %s store in call order', async (kind) => {
    const cluster = await ServiceCluster.start(versions)
    const [first, second] = cluster.members
    if (first === undefined || second === undefined) throw new Error('the cluster has three members')
    await cluster.lead(second)
    const store = kind === 'embedded' ? cluster.storeOn(first) : cluster.clientOf(first)
    const puts = []
    for (let at = 0; at < WRITES; at++) {
      if (at === 20) cluster.network.isolate(second.replica.id)
      puts.push(store.put('k', `${at}`))
      await cluster.clock.advanceAsync(5)
    }
    const versionsWritten = (await cluster.run(Promise.all(puts))).map(({ version }) => version)
    expect(versionsWritten).toEqual(Array.from({ length: WRITES }, (_, at) => at + 1))
    expect(cluster.members.some((member) => member !== second && member.replica.role === 'leader')).toBe(true)
  })
})
