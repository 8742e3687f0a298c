/** Views, channels and mirrors with the real schema libraries, on a store whose methods are guarded as an application's are. */
import type { Channel, JsonMirror, JsonStore, StandardSchema } from '@balsa/kv'
import { type } from 'arktype'
import * as v from 'valibot'
import { describe, expect, expectTypeOf, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import { type TestStore, testStore } from './test-store.js'

interface Order {
  lines: { count: number }[]
}

const ORDERS = {
  zod: z.object({ lines: z.array(z.object({ count: z.number() })) }),
  valibot: v.object({ lines: v.array(v.object({ count: v.number() })) }),
  arktype: type({ lines: type({ count: 'number' }).array() }),
}
const LENGTHS = {
  zod: z.string().transform((text) => text.length),
  valibot: v.pipe(
    v.string(),
    v.transform((text) => text.length),
  ),
  arktype: type('string').pipe((text) => text.length),
}
const GOOD: Order = { lines: [{ count: 1 }] }
const BAD = { lines: [{ count: 1 }, { count: 'two' }] } as Order
const refusal = (start: string) => ({ code: 'INVALID', message: expect.stringMatching(new RegExp(`^${start}, .*: lines\\.1\\.count: `)) })

async function emptyStore(): Promise<TestStore> {
  const store = await testStore()
  onTestFinished(() => store.close())
  return store
}

describe.each(['zod', 'valibot', 'arktype'] as const)('a schema of %s', (library) => {
  const schema: StandardSchema<Order> = ORDERS[library]

  it('refuses each kind of write, and names the path', async () => {
    const store = await emptyStore()
    for (const orders of [store.json(schema), store.namespace('shop/').json(schema)]) {
      await orders.put('a', GOOD)
      await expect(orders.put('a', BAD)).rejects.toMatchObject(refusal('cannot store "a"'))
      await expect(orders.update('a', () => BAD)).rejects.toMatchObject(refusal('cannot store "a"'))
      await expect(orders.updateMany(['b', 'a'], () => [GOOD, BAD])).rejects.toMatchObject(refusal('cannot store "a"'))
      expect(await orders.getMany(['a', 'b'])).toEqual([GOOD, undefined])
    }
  })

  it('refuses each kind of read of a value that another program wrote', async () => {
    const store = await emptyStore()
    const orders = store.json(schema)
    const events = await orders.startWatch()
    await store.json().put('a', BAD)
    const reads = [
      () => orders.get('a'),
      () => orders.getMany(['a']),
      () => orders.getWithTtl('a'),
      () => orders.page(),
      () => orders.entries()[Symbol.asyncIterator]().next(),
      () => orders.update('a', () => GOOD),
      () => events.next(),
      async () => (await orders.mirror()).get('a'),
      async () => (await store.mirror('a')).json(schema).entries(),
    ]
    for (const read of reads) await expect(read(), String(read)).rejects.toMatchObject(refusal('cannot read "a"'))
  })

  it('validates messages at both ends', async () => {
    const store = await emptyStore()
    const channel = store.channel('orders', schema)
    const messages = await channel.subscribe()
    await expect(channel.publish(BAD)).rejects.toMatchObject(refusal('cannot store "orders"'))
    await channel.publish(GOOD)
    await store.channel('orders').publish(BAD)
    expect((await messages.next()).value).toEqual(GOOD)
    await expect(messages.next()).rejects.toMatchObject(refusal('cannot read .*orders"'))
  })

  it('stores the input of a transform, and returns its output', async () => {
    const store = await emptyStore()
    const transform: StandardSchema<string, number> = LENGTHS[library]
    const lengths = store.json(transform)
    await lengths.put('a', 'four')
    expect(await lengths.get('a')).toBe(4)
    expect(await lengths.update('a', (length) => `was ${length}`)).toBe(5)
    expect(await lengths.updateMany(['a'], ([length]) => [`it was ${length}`])).toEqual([8])
    expect((await lengths.mirror()).get('a')).toBe(8)
    expect(await store.json().get('a')).toBe('it was 5')
  })
})

it('infers the types of a schema', async () => {
  const store = await emptyStore()
  const mirror = await store.mirror('a')
  expectTypeOf(store.json(ORDERS.zod)).toEqualTypeOf<JsonStore<Order>>()
  expectTypeOf(store.json(ORDERS.valibot)).toEqualTypeOf<JsonStore<Order>>()
  expectTypeOf(store.json(ORDERS.arktype)).toEqualTypeOf<JsonStore<Order>>()
  expectTypeOf(store.json<Order>(ORDERS.arktype)).toEqualTypeOf<JsonStore<Order>>()
  expectTypeOf(store.namespace('a/').json(LENGTHS.zod)).toEqualTypeOf<JsonStore<number, string>>()
  expectTypeOf(store.channel('a', LENGTHS.valibot)).toEqualTypeOf<Channel<number, string>>()
  expectTypeOf(store.channel('a', LENGTHS.arktype)).toEqualTypeOf<Channel<number, string>>()
  expectTypeOf(mirror.json(LENGTHS.arktype)).toEqualTypeOf<JsonMirror<number>>()
  expectTypeOf(store.json(Number)).toEqualTypeOf<JsonStore<number>>()
  const wrongTypes = [
    // @ts-expect-error The count must be a number.
    () => store.json(ORDERS.zod).put('a', { lines: [{ count: 'two' }] }),
    // @ts-expect-error The count is missing.
    () => store.json(ORDERS.valibot).update('a', () => ({ lines: [{}] })),
    // @ts-expect-error The lines are missing.
    () => store.channel('a', ORDERS.arktype).publish({}),
    // @ts-expect-error A write takes the input, and not the output.
    () => store.json(LENGTHS.arktype).put('a', 4),
  ]
  for (const write of wrongTypes) await expect(write()).rejects.toMatchObject({ code: 'INVALID' })
})

it.each<StandardSchema<string>>([
  z.string().refine(async () => true),
  z.string().refine(() => Promise.reject(new Error('the lookup failed'))),
  v.pipeAsync(
    v.string(),
    v.checkAsync(async () => true),
  ),
])('refuses an asynchronous schema in writes and reads (%#)', async (schema) => {
  const store = await emptyStore()
  const view = store.json(schema)
  await store.json().put('a', 'text')
  const calls = [
    () => view.put('b', 'text'),
    () => view.update('b', () => 'text'),
    () => store.channel('b', schema).publish('text'),
    () => view.getMany(['a']),
    async () => (await view.mirror()).get('a'),
  ]
  const asynchronous = { code: 'INVALID', message: expect.stringContaining('the schema is asynchronous') }
  for (const call of calls) await expect(call(), String(call)).rejects.toMatchObject(asynchronous)
  expect(await store.get('b')).toBeNull()
})

it('shows the first issues, and gives all as the cause', async () => {
  const store = await emptyStore()
  const put = store.json(z.array(z.int())).put('a', Array<number>(8).fill(0.5))
  await expect(put).rejects.toMatchObject({ message: expect.stringMatching(/; 4: [^;]+; and 3 more$/), cause: { length: 8 } })
})

it('refuses what is neither a schema nor a function', async () => {
  const store = await emptyStore()
  expect(() => store.json({ name: z.string() } as never)).toThrow('json: pass a Standard Schema')
})
