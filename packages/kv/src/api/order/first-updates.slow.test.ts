/** The cost of waiting calls, counted in lookups of keys. */
import { expect, it, vi } from 'vitest'
import { OrderedMap } from '../../../../machine/src/backend/ordered-map.js'
import { rivalStores } from '../../store/rival-stores.test-support.js'
import type { Store } from '../store.js'

const CALLERS: Record<string, (store: Store, key: string) => Promise<unknown>> = {
  async 'grant a lease, update their own key and revoke the lease'(store, key) {
    const { id } = await store.grantLease(60_000)
    await store.update(key, () => '')
    await store.revokeLease(id)
  },
  'list their common prefix in an update': (store, key) =>
    store.update(key, async () => `${(await store.range({ prefix: 'items/' }, { limit: 1 })).more}`),
}

it.each(Object.entries(CALLERS))('is linear in the callers that %s', async (_name, call) => {
  const lookupsEach = async (callers: number): Promise<number> => {
    const { store, clock, sleep } = await rivalStores()
    const get = vi.spyOn(OrderedMap.prototype, 'get')
    try {
      await clock.settled(Promise.all(Array.from({ length: callers }, (_, at) => sleep(at % 5).then(() => call(store, `items/${at}`)))))
      return get.mock.calls.length / callers
    } finally {
      get.mockRestore()
    }
  }
  expect(await lookupsEach(300)).toBeLessThan(1.5 * (await lookupsEach(60)))
})
