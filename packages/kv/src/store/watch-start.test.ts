import { expect, it } from 'vitest'
import { currentLog, LinkedStore } from '../libraries/mirror/linked-store.test-support.js'

async function withStore(body: (store: LinkedStore, other: LinkedStore) => Promise<void>): Promise<void> {
  const log = currentLog()
  await log.run(body(new LinkedStore(log), new LinkedStore(log)))
}

it('lets writes go on while no member opens a watch, and still reports them', () =>
  withStore(async (store) => {
    await store.put('k', 'before')
    store.link.opening.close()
    const events = store.watch('k')[Symbol.asyncIterator]()
    const written = [await store.put('k', 'first'), await store.put('k', 'second')]
    store.link.opening.open()
    expect([(await events.next()).value, (await events.next()).value]).toMatchObject(written.map(({ revision }) => ({ revision })))
  }))

it('holds no write for a watch that has ended or has a start revision', () =>
  withStore(async (store) => {
    await store.put('k', '')
    store.link.opening.close()
    store.watch('k', { fromRevision: 1 })[Symbol.asyncIterator]()
    await store.watch('k')[Symbol.asyncIterator]().return?.()
    await expect(store.put('k', '', { deadlineMs: 100 })).resolves.toMatchObject({ version: 2 })
  }))

it("reports another store's write after startWatch has resolved", () =>
  withStore(async (store, other) => {
    const events = await store.startWatch('k')
    const { revision } = await other.put('k', '')
    expect((await events.next()).value).toMatchObject({ revision })
  }))

it('rejects startWatch at its deadline, on its signal, and when the store closes', () =>
  withStore(async (store) => {
    store.link.opening.close()
    await expect(store.startWatch('k', { deadlineMs: 1000 })).rejects.toMatchObject({ code: 'DEADLINE' })
    await expect(store.startWatch('k', { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'ABORTED' })
    const starting = store.startWatch('k').catch((error: unknown) => error)
    await store.close()
    expect(await starting).toMatchObject({ code: 'STOPPED' })
    await expect(store.startWatch('k')).rejects.toMatchObject({ code: 'STOPPED' })
  }))
