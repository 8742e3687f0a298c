import process from 'node:process'
import { MAX_CLUSTER_VERSION } from '@balsa/machine/internal'
import { SeededRandom } from '@balsa/raft'
import { checkCallOrder, MODEL_KEYS } from 'call-order-model'
import { expect, it } from 'vitest'
import { ServiceCluster } from './service-cluster.test-support.js'

const seeds = process.env['BALSA_SEED']?.split(',').map(Number) ?? [1, 2]

it.each(seeds)('calls that are not awaited keep their order through conflicts and leader changes (BALSA_SEED=%i)', async (seed) => {
  const cluster = await ServiceCluster.start([1, 2, 3].map(() => MAX_CLUSTER_VERSION))
  const { clock, network } = cluster
  const random = new SeededRandom(seed)
  const member = random.pick(cluster.members)
  const store = seed % 2 === 0 ? cluster.storeOn(member) : cluster.clientOf(member)
  const rival = cluster.storeOn(random.pick(cluster.members)).namespace('app/')
  const firstTerm = member.replica.term
  let disturbances = 0
  const disturb = (): Promise<void> => {
    clock.setTimer(random.int(15), () => void rival.touch(random.pick(MODEL_KEYS), 3_600_000).catch(() => undefined))
    if (++disturbances % 60 === 0) {
      network.isolate(cluster.withRole('leader').replica.id)
      clock.setTimer(2500, () => network.heal())
    }
    return new Promise((resolve) => clock.setTimer(random.int(10), resolve))
  }
  await cluster.run(checkCallOrder({ store: store.namespace('app/'), random, series: 60, disturb }), 600_000)
  expect(member.replica.term).toBeGreaterThan(firstTerm)
})
