/** The cases that need time to pass. conformance/convenience-calls.ts has the others, for every kind of store. */
import { expect, expectTypeOf, it } from 'vitest'
import { testStore } from '../../balsa/src/index.js'

it('ends a window although a point was given back after the previous one had ended', async () => {
  await using store = await testStore()
  const hit = () => store.increment('rate/ann', 1, { windowMs: 60_000 })
  expect(await hit()).toEqual({ value: 1, remainingMs: 60_000 })
  await store.advance(40_000)
  expect(await hit()).toEqual({ value: 2, remainingMs: 20_000 })
  expect(await store.json().getWithTtl('rate/ann')).toEqual({ value: 2, remainingMs: 20_000 })
  await store.advance(20_000)
  expect(await store.getWithTtl('rate/ann')).toBe(null)
  await store.increment('rate/ann', -1)
  expect(await hit()).toEqual({ value: 0, remainingMs: 60_000 })
  await store.advance(60_000)
  expect(await hit()).toEqual({ value: 1, remainingMs: 60_000 })
})

it('reports the time of a lease that the application granted, and keeps the counter on it', async () => {
  await using store = await testStore()
  const { id: lease } = await store.grantLease(5000)
  await store.put('n', '1', { lease })
  expect(await store.increment('n', 1, { windowMs: 60_000 })).toEqual({ value: 2, remainingMs: 5000 })
  expect(await store.getWithTtl('n')).toMatchObject({ lease, remainingMs: 5000 })
})

it('leaves no key or lease of a channel behind, and still delivers its unread messages', async () => {
  await using store = await testStore()
  const chat = store.channel<{ at: Date }>('chat')
  await using messages = await chat.subscribe()
  await chat.publish({ at: new Date(0) })
  await store.advance(1000)
  expect([(await store.range({ prefix: '' })).count, await store.leases()]).toEqual([0, []])
  const { value } = await messages.next()
  expectTypeOf(value).toEqualTypeOf<{ at: string } | undefined>()
  expect(value).toEqual({ at: new Date(0).toJSON() })
})

it('tells a subscriber that it has missed messages, and lets a new one start after a compaction', async () => {
  await using store = await testStore()
  const channel = store.channel<string>('large')
  const slow = await channel.subscribe()
  // A member keeps the last 8 MiB of events in memory, even after a compaction.
  for (let at = 0; at < 10; at++) await channel.publish('x'.repeat(1_000_000))
  await store.compact((await store.put('k', '')).revision)
  let received = 0
  const reading = async (): Promise<void> => {
    for await (const _ of slow) if (++received === 10) return
  }
  await expect(reading()).rejects.toMatchObject({ code: 'COMPACTED', message: expect.stringContaining('missed messages') })
  expect(received).toBeLessThan(10)
  await using fresh = await channel.subscribe()
  await channel.publish('later')
  expect((await fresh.next()).value).toBe('later')
})

it('validates messages at both ends, and ends a subscription with its store', async () => {
  const store = await testStore()
  const numbers = store.channel('n', (value) => {
    if (typeof value !== 'number') throw new Error('not a number')
    return value
  })
  const [failing, waiting] = [await numbers.subscribe(), await store.channel('other').subscribe()]
  await expect(numbers.publish('x' as never)).rejects.toMatchObject({ code: 'INVALID' })
  await store.channel('n').publish('x')
  await expect(failing.next()).rejects.toThrow('not a number')
  expect(() => store.channel('')).toThrow('name')
  const next = waiting.next()
  await store.close()
  expect((await next).done).toBe(true)
})
