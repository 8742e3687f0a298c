import { MAX_CLUSTER_VERSION } from '@balsa/machine/internal'
import type { Namespace, Store } from '@balsa/kv'
import { describe, expect, it } from 'vitest'
import { ServiceCluster } from './service-cluster.test-support.js'

const ALL = { prefix: '' }

/** Runs `body` with two clients of a cluster of this version. */
async function withClients(version: number, body: (store: Store, other: Store) => Promise<void>): Promise<void> {
  const cluster = await ServiceCluster.start([version, version, version])
  await cluster.run(body(cluster.clientOf(cluster.withRole('leader')), cluster.clientOf(cluster.withRole('follower'))))
}

async function listed(store: Namespace): Promise<string[]> {
  return (await store.json().page(ALL)).entries.map(([key]) => key)
}

describe.each([8, MAX_CLUSTER_VERSION])("a view's delete of a range at cluster version %i", (version) => {
  const withStore = (body: Parameters<typeof withClients>[1]) => withClients(version, body)

  it.each(['', 'app', 'app/'])('deletes what the view of %j lists, in one revision', (prefix) =>
    withStore(async (store) => {
      const keys = prefix === '' ? store : store.namespace(prefix)
      const queues = [keys.queue('mail'), keys.namespace('eu/').queue('mail')]
      for (const queue of queues) await queue.add(1)
      const held = await keys.lock('printer')
      const { id: lease } = await store.grantLease(60_000)
      const [foreignLock, service] = [`lock/${lease.toString(16)}`, `registry/${lease.toString(16)}`]
      await keys.put(foreignLock, '', { lease })
      await keys.json().put(service, {}, { lease })
      let revision = 0
      for (const key of ['A', 'a', 'b', 'z']) ({ revision } = await keys.json().put(key, 1))

      const result = await keys.json().delete(ALL, { previous: true, fence: held.fence })
      expect(result).toMatchObject({ deleted: true, count: 5, revision: revision + 1 })
      expect(result.entries.map((entry) => entry.keyText())).toEqual(['A', 'a', 'b', service, 'z'])
      expect(await listed(keys)).toEqual([])
      for (const queue of queues) expect(await queue.counts()).toMatchObject({ waiting: 1 })
      for (const key of [held.key, foreignLock]) expect(await keys.get(key)).not.toBeNull()
      expect(await keys.json().delete(ALL)).toMatchObject({ deleted: false, count: 0, revision: revision + 1 })
    }),
  )

  it('keeps its place among calls that are not awaited', () =>
    withStore(async (store) => {
      const view = store.json()
      await Promise.all([view.put('before', 1), view.update('updated', () => 1), view.delete(ALL), view.put('later', 1)])
      expect(await listed(store)).toEqual(['later'])
    }))

  it('deletes nothing with a fence that has ended', () =>
    withStore(async (store) => {
      const held = await store.lock('printer')
      await store.json().put('a', 1)
      await held.release()
      await expect(store.json().delete(ALL, { fence: held.fence })).rejects.toMatchObject({ code: 'FENCED' })
      expect(await listed(store)).toEqual(['a'])
    }))

  it("keeps its place if it is the client's first call", () =>
    withStore(async (store, other) => {
      await other.json().put('before', 1)
      await Promise.all([store.json().delete(ALL), store.json().put('later', 1)])
      expect(await listed(other)).toEqual(['later'])
    }))

  it.each([{}, { ttlMs: 60_000 }])('finishes while a cache is being filled with %o, and spares a lock that is taken meanwhile', (options) =>
    withStore(async (store, other) => {
      const [mine, theirs] = [store.namespace('cache/'), other.namespace('cache/')]
      let [next, isFilling] = [0, true]
      const fill = async (): Promise<void> => {
        while (isFilling) await theirs.json().put(`item/${next++}`, 1, options)
      }
      await theirs.json().put('item/first', 1, options)
      const filling = Promise.all(Array.from({ length: 8 }, fill))
      const [result, held] = await Promise.all([
        mine
          .json()
          .delete(ALL)
          .finally(() => (isFilling = false)),
        theirs.lock('refill'),
      ])
      await filling
      expect(result.deleted).toBe(true)
      expect(await mine.get('item/first')).toBeNull()
      expect(await mine.get(held.key)).not.toBeNull()
    }),
  )

  it("never keeps a part of another client's transaction", () =>
    withStore(async (store, other) => {
      for (let round = 0; round < 10; round++) {
        const [mine, theirs] = [store.namespace(`cart${round}/`).json(), other.namespace(`cart${round}/`).json<number>()]
        let deleting: Promise<unknown> | undefined
        for (let item = 0; item < 20; item++) {
          if (item === 5 + round) deleting = mine.delete(ALL)
          await theirs.updateMany(['count', `item/${item}`], ([count = 0]) => [count + 1, 1])
        }
        await deleting
        const { count: items } = await store.range({ prefix: `cart${round}/item/` }, { countOnly: true })
        expect({ count: (await theirs.get('count')) ?? 0 }).toEqual({ count: items })
      }
    }))
})

it('deletes between any number of queues', () =>
  withClients(MAX_CLUSTER_VERSION, async (store) => {
    const users = Array.from({ length: 150 }, (_, at) => store.namespace(`user/${at}/`))
    await Promise.all(users.flatMap((user) => [user.json().put('name', ''), user.queue('mail').add(1)]))
    expect(await store.json().delete(ALL)).toMatchObject({ count: 150 })
    expect(await listed(store)).toEqual([])
    for (const user of users) expect(await user.queue('mail').counts()).toMatchObject({ waiting: 1 })
  }))

it("is one command also if it is a member's first write", async () => {
  const cluster = await ServiceCluster.start([MAX_CLUSTER_VERSION, MAX_CLUSTER_VERSION, MAX_CLUSTER_VERSION])
  const other = cluster.clientOf(cluster.withRole('leader'))
  const users = Array.from({ length: 150 }, (_, at) => other.namespace(`user/${at}/`))
  await cluster.run(Promise.all(users.flatMap((user) => [user.json().put('name', ''), user.queue('mail').add(1)])))
  expect(await cluster.run(cluster.storeOn(cluster.withRole('follower')).json().delete(ALL))).toMatchObject({ count: 150 })
})

describe('without the command of version 9', () => {
  it('spares a job that is added between the listing and the deletion', () =>
    withClients(8, async (store, other) => {
      for (const key of ['A', 'z']) await store.json().put(key, 1)
      const entries = store.entries.bind(store)
      store.entries = async function* (...given) {
        yield* entries(...given)
        store.entries = entries
        await other.queue('mail').add(1)
      }
      expect(await store.json().delete(ALL)).toMatchObject({ count: 2 })
      expect(await other.queue('mail').counts()).toMatchObject({ waiting: 1 })
      expect(await listed(other)).toEqual([])
    }))

  it('deletes nothing, and says why, if queues split the range too often', () =>
    withClients(8, async (store) => {
      const users = Array.from({ length: 150 }, (_, at) => store.namespace(`user/${at}/`))
      await Promise.all(users.flatMap((user) => [user.json().put('name', ''), user.queue('mail').add(1)]))
      await expect(store.json().delete(ALL)).rejects.toMatchObject({
        code: 'TOO_MANY_OPERATIONS',
        message: expect.stringContaining('151 parts'),
      })
      expect((await store.json().page(ALL, { limit: 1000 })).entries).toHaveLength(150)
    }))
})
