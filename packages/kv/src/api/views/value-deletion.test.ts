import { expect, it } from 'vitest'
import { currentLog, LinkedStore } from '../../libraries/mirror/linked-store.test-support.js'
import type { Namespace } from '../store.js'

const ALL = { prefix: '' }

async function withStore(body: (store: LinkedStore, other: LinkedStore) => Promise<void>): Promise<void> {
  const log = currentLog()
  await log.run(body(new LinkedStore(log), new LinkedStore(log)))
}

async function listed(store: Namespace): Promise<string[]> {
  return (await store.json().page(ALL)).entries.map(([key]) => key)
}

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

it('spares a job that is added between the listing and the deletion', () =>
  withStore(async (store, other) => {
    for (const key of ['A', 'z']) await store.json().put(key, 1)
    const entries = store.entries.bind(store)
    store.entries = async function* (...given) {
      yield* entries(...given)
      await other.queue('mail').add(1)
    }
    expect(await store.json().delete(ALL)).toMatchObject({ count: 2 })
    expect(await other.queue('mail').counts()).toMatchObject({ waiting: 1 })
    expect(await listed(other)).toEqual([])
  }))

it('deletes more ranges than a transaction can have', () =>
  withStore(async (store) => {
    const users = Array.from({ length: 150 }, (_, at) => store.namespace(`user/${at}/`))
    await Promise.all(users.flatMap((user) => [user.json().put('name', ''), user.queue('mail').add(1)]))
    expect(await store.json().delete(ALL)).toMatchObject({ count: 150 })
    expect(await listed(store)).toEqual([])
    for (const user of users) expect(await user.queue('mail').counts()).toMatchObject({ waiting: 1 })
  }))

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
