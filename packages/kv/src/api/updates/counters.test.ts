import { RULE_VERSIONS } from '@balsa/raft/internal'
import { expect, it } from 'vitest'
import { MAX_CLUSTER_VERSION } from '../../../../machine/src/model/cluster-version.js'
import { currentLog, LinkedStore } from '../../libraries/mirror/linked-store.test-support.js'

it.each([MAX_CLUSTER_VERSION, RULE_VERSIONS.counterCommands - 1])(
  'gives only a new counter a TTL at cluster version %i',
  async (version) => {
    const log = currentLog()
    const store = new LinkedStore(log, version)
    const count = () => log.run(store.increment('n', 1, { ttlMs: 10_000 }))
    expect(await count()).toBe(1)
    await log.pass(7000)
    expect(await count()).toBe(2)
    await log.pass(7000)
    expect(await count()).toBe(1)
  },
)
