import { inspect } from 'node:util'
import { expect, expectTypeOf, it } from 'vitest'
import { currentLog, LinkedStore } from '../libraries/mirror/linked-store.test-support.js'
import type { JsonStore, Store } from '../api/store.js'

async function withStore(body: (store: Store) => Promise<void>): Promise<void> {
  const log = currentLog()
  await log.run(body(new LinkedStore(log)))
}

async function keysOf(entries: AsyncIterable<[string, unknown]>): Promise<string[]> {
  const keys = []
  for await (const [key] of entries) keys.push(key)
  return keys
}

interface Hold {
  state: 'held' | 'sold'
  since: Date
  until?: Date
}

it('types a read as what JSON returns', () =>
  withStore(async (store) => {
    type Stored = { state: 'held' | 'sold'; since: string; until?: string }
    const [holds, date] = [store.json<Hold>(), new Date(0)]
    await holds.put('a', { state: 'held', since: date })
    const written = await holds.update('a', (hold) => ({ state: 'sold', since: hold?.since ?? date, until: date }))
    expect(written.until.getTime()).toBe(0)
    const reads = [await holds.get('a'), (await holds.mirror()).get('a'), (await store.mirror('a')).json<Hold>().get('a')]
    expectTypeOf(reads).toEqualTypeOf<(Stored | undefined)[]>()
    expect(reads).toEqual(Array(3).fill({ state: 'sold', since: date.toJSON(), until: date.toJSON() }))
    expectTypeOf(await store.json<[Buffer, Date[]]>().get('b')).toEqualTypeOf<[{ type: 'Buffer'; data: number[] }, string[]] | undefined>()
    // @ts-expect-error A number is neither a Date nor its JSON form.
    await holds.put('a', { state: 'held', since: 1 })
  }))

it('keeps the types of generic code, of annotations, of parsers and of plain values', () =>
  withStore(async (store) => {
    interface Tree {
      readonly children: readonly Tree[]
      id: string & { brand: 'id' }
      extra: unknown
    }
    type Nested = Date | Nested[] | { [key: string]: Nested }
    const cached = <T>(key: string): Promise<T | undefined> => store.json<T>().get(key)
    const boxed = async <T extends object>(key: string): Promise<T | undefined> => (await store.json<{ value: T }>().get(key))?.value
    const annotated: JsonStore<Hold>[] = [store.json<Hold>(), store.json()]
    const wider: JsonStore<unknown> = store.json<Tree>()
    const cast: Hold | undefined = (await store.get('a'))?.json()
    expectTypeOf(store.json<Tree>()).toEqualTypeOf<JsonStore<Tree>>()
    expectTypeOf(store.json()).toEqualTypeOf<JsonStore<unknown>>()
    expectTypeOf(store.json((value) => new Date(String(value)))).toEqualTypeOf<JsonStore<Date>>()
    await store.json<Nested>().put('n', [{ at: new Date(0) }])
    expect([await cached('a'), await boxed('a'), await annotated[0]?.get('a'), cast, await wider.get('a')]).toEqual(
      Array(5).fill(undefined),
    )
  }))

const number = (value: unknown): unknown => {
  if (typeof value !== 'number') throw new Error('not a number')
  return value
}

it.each([number, async (value: unknown) => number(value)])('refuses a write that the parser could not read (%#)', (parse) =>
  withStore(async (store) => {
    const view = store.json(parse)
    await view.update('a', () => 1)
    const refusal = { code: 'INVALID', message: expect.stringMatching(/"a".*not a number/) }
    const cannotWait = { code: 'INVALID', message: expect.stringContaining('asynchronous parser') }
    await expect(view.put('a', 'x')).rejects.toMatchObject(parse === number ? refusal : cannotWait)
    await expect(store.channel('a', parse).publish('x')).rejects.toMatchObject(parse === number ? refusal : cannotWait)
    await expect(view.update('a', () => 'x')).rejects.toMatchObject(refusal)
    expect(await view.get('a')).toBe(1)
  }),
)

it("lists and reports only the application's values", () =>
  withStore(async (store) => {
    const events = store.namespace('events/')
    const view = events.json()
    const { revision } = await view.put('42', { seats: 9 })
    const mirror = await view.mirror()
    const changed: string[] = []
    mirror.onChange((changes) => changed.push(changes.map(({ key }) => key).join()))
    const held = await events.lock('42')
    await events.lock('43', { value: '1234' })
    await events.queue('mail').add({})
    await events.namespace('eu:').queue('mail').add({})
    const { id: lease } = await store.grantLease(60_000)
    await events.put(`foreign-lock/${lease.toString(16)}`, '', { lease })
    await held.release()
    const keys = ['42', 'cron_jobs/1/runs/5', `registry/${lease.toString(16)}`]
    for (const key of keys.slice(1)) await view.put(key, {}, { lease })
    expect(await keysOf(view.entries())).toEqual(keys)
    expect(await keysOf(view.entries({ prefix: '' }, { limit: 2 }))).toEqual(keys.slice(0, 2))
    expect(await keysOf(view.entries({ prefix: '' }, { limit: 2, order: 'descending' }))).toEqual([keys[2], keys[1]])
    expect([mirror.size, mirror.entries().map(([key]) => key), changed]).toEqual([3, keys, keys.slice(1)])
    const watched = []
    for await (const { key } of view.watch({ prefix: '' }, { fromRevision: revision })) if (watched.push(key) === 3) break
    expect(watched).toEqual(keys)
  }))

it('names the key of a value that is not JSON, and logs an entry as text', () =>
  withStore(async (store) => {
    await store.put('greeting', 'héllo')
    await store.put('bytes', Uint8Array.of(255))
    await expect(store.json().get('greeting')).rejects.toThrow('"greeting"')
    expect(inspect(await store.getMany(['greeting', 'bytes']))).toMatch(
      /key: 'greeting',\s+value: 'héllo'.*value: Uint8Array\(1\) \[ 255 \]/s,
    )
  }))

it('lists a selection page by page, in both orders, without the keys of locks', () =>
  withStore(async (store) => {
    const view = store.namespace('shop/').json<number>()
    const names = ['u/a', 'u/b', 'u/c', 'u/d']
    for (const [at, key] of ['t', ...names, 'v'].entries()) await view.put(key, at)
    await store.lock('shop/u/b')
    for (const order of ['ascending', 'descending'] as const) {
      const first = await view.page({ prefix: 'u/' }, { limit: 2, order })
      await view.put('u/bb', 9)
      const second = await view.page({ prefix: 'u/' }, { limit: 2, order, after: first.next, revision: first.revision })
      await view.delete('u/bb')
      const keys = [...first.entries, ...second.entries].map(([key]) => key)
      expect([order === 'ascending' ? keys : keys.reverse(), second.next, second.revision]).toEqual([names, undefined, first.revision])
    }
    const { revision } = await view.put('t', 0)
    expect(await view.page({ prefix: 'none/' })).toEqual({ entries: [], next: undefined, revision })
    expect(await view.page({ prefix: 'u/' }, { limit: 2, after: null })).toEqual(await view.page({ prefix: 'u/' }, { limit: 2 }))
    expect((await store.json().page(undefined, { after: 'shop/u/d' })).entries).toEqual([['shop/v', 5]])
  }))

it('keeps a page within its selection, whatever the cursor is', () =>
  withStore(async (store) => {
    const view = store.json<number>()
    for (const key of ['a', 't', 'u/a', 'v', 'z']) await view.put(key, 1)
    for (const selection of [{ prefix: 'u/' }, 'u/a']) {
      const keysAfter = async (after: string, order: 'ascending' | 'descending') =>
        (await view.page(selection, { after, order })).entries.map(([key]) => key).join()
      const cursors = ['a', 'u/a', 'u0', 'z']
      expect(await Promise.all(cursors.map((after) => keysAfter(after, 'ascending')))).toEqual(['u/a', '', '', ''])
      expect(await Promise.all(cursors.map((after) => keysAfter(after, 'descending')))).toEqual(['', '', 'u/a', 'u/a'])
    }
    await expect(view.page('a', { limit: 0 })).rejects.toMatchObject({ code: 'INVALID' })
  }))
