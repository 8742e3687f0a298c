import { SkippingClock } from '@balsa/node/internal'
import { expect, expectTypeOf, it, onTestFinished, vi } from 'vitest'
import { testHost } from './hosted/test-host.js'
import { HOLD_MS, seats } from './seats.test-support.js'
import { timers } from './timers/timers.js'

async function openTenant() {
  const host = await testHost(seats)
  onTestFinished(() => host.close())
  await host.create('acme')
  return { host, acme: host.tenant('acme') }
}

it('infers the types of the state, the arguments and the results', async () => {
  await using host = await testHost({
    initial: { n: 0 },
    commands: { add: (state, by: number) => (state.n += by) },
    queries: { times: (state, by: number) => state.n * by },
  })
  await host.create('acme')
  const acme = host.tenant('acme')
  expectTypeOf(acme.queries.times).toEqualTypeOf<(by: number) => Promise<number>>()
  expectTypeOf(acme.subscribe('times', [2])).toEqualTypeOf<AsyncGenerator<number, void>>()
  await acme.commands.add(3)
  expect(await acme.queries.times(2)).toBe(6)
})

it('keeps tenants apart, and throws what a query throws', async () => {
  const { host, acme } = await openTenant()
  await host.create('other')
  await acme.commands.hold('A1', 'ann')
  expect(await acme.queries.holder('A1')).toBe('ann')
  await expect(host.tenant('other').queries.holder('A1')).rejects.toMatchObject({ name: 'RangeError', code: 'FREE' })
  await expect(host.tenant('unknown').queries.held()).rejects.toMatchObject({ code: 'GROUP_UNKNOWN' })
})

it('leaves no timer of a deleted tenant, which would keep the process alive after close', async () => {
  const setTimer = vi.spyOn(SkippingClock.prototype, 'setTimer')
  onTestFinished(() => setTimer.mockRestore())
  const { host, acme } = await openTenant()
  await acme.queries.held()
  await host.delete('acme')
  await host.close()
  expect(setTimer.mock.contexts[0]).toHaveProperty('untilNextTimerMs', Infinity)
})

it('refuses a query that changes the state', async () => {
  await using host = await testHost({ ...seats, queries: { clear: (state) => state.holders.set('A1', 'ann') } })
  await host.create('acme')
  await expect(host.tenant('acme').queries.clear()).rejects.toThrow(/only be changed inside a command/)
})

it('yields the current value, and then only values that differ, including those of timers', async () => {
  const { host, acme } = await openTenant()
  await acme.commands.hold('A1', 'ann')
  const held = acme.subscribe('held', [])
  expect((await held.next()).value).toEqual(['A1'])
  const next = held.next()
  await acme.commands.setBroken(true)
  await host.advance(HOLD_MS)
  expect((await next).value).toEqual([])
})

it('gives a slow subscriber the latest value, and each subscriber a copy of its own', async () => {
  const { acme } = await openTenant()
  const [slow, quick, twin] = [acme.subscribe('held', []), acme.subscribe('held', []), acme.subscribe('held', [])]
  await Promise.all([slow.next(), quick.next(), twin.next()])
  const shared = Promise.all([quick.next(), twin.next()])
  await acme.commands.hold('A1', 'ann')
  const [{ value: first }, { value: second }] = await shared
  await acme.commands.hold('A2', 'ann')
  expect({ first, second, isSame: first === second }).toEqual({ first: ['A1'], second: ['A1'], isSame: false })
  expect((await slow.next()).value).toEqual(['A1', 'A2'])
})

it('ends a subscription on its signal, on an error of its query, on deletion, and without an error on close', async () => {
  const { host, acme } = await openTenant()
  await host.create('other')
  await acme.commands.hold('A1', 'ann')
  const controller = new AbortController()
  const subscriptions = {
    aborted: acme.subscribe('lapsed', [], { signal: controller.signal }),
    failed: acme.subscribe('holder', ['A1']),
    deleted: host.tenant('other').subscribe('held', []),
    closed: acme.subscribe('held', []),
  }
  const endOf = async (values: AsyncIterable<unknown>): Promise<unknown> =>
    Array.fromAsync(values).then(
      () => 'ended',
      (error) => error.code,
    )
  for (const subscription of Object.values(subscriptions)) await subscription.next()
  const { aborted, failed, deleted, closed } = subscriptions
  const ends = { aborted: endOf(aborted), failed: endOf(failed), deleted: endOf(deleted), closed: endOf(closed) }
  controller.abort()
  await host.advance(HOLD_MS)
  await host.delete('other')
  expect(await ends.aborted).toBe('ABORTED')
  expect(await ends.failed).toBe('FREE')
  expect(await ends.deleted).toBe('GROUP_UNKNOWN')
  await host.close()
  expect(await ends.closed).toBe('ended')
})

it.each([1000, 10_000, 600_000])('gives a waiting subscriber the value of a timer before advance(%i) resolves', async (ms) => {
  await using host = await testHost({
    initial: { rings: 0 },
    commands: {
      arm() {
        timers.set('bell', timers.now() + ms, this.ring)
      },
      ring: (state) => (state.rings += 1),
    },
    queries: { rings: (state) => state.rings },
  })
  await host.create('acme')
  const acme = host.tenant('acme')
  const values = acme.subscribe('rings', [])
  let seen: unknown = (await values.next()).value
  for (let rings = 1; rings <= 20; rings++) {
    await acme.commands.arm()
    void values.next().then(({ value }) => (seen = value))
    await host.advance(ms)
    expect(seen).toBe(rings)
  }
})

it('refuses to subscribe to a name that is no query', async () => {
  const { acme } = await openTenant()
  expect(() => Reflect.apply(acme.subscribe, acme, ['constructor', []])).toThrow(/takes the name of a query/)
})

it('yields nothing while the state is unchanged, even if the query has another value each time', async () => {
  let calls = 0
  await using host = await testHost({ ...seats, queries: { heldAt: (state) => ({ held: state.holders.size, call: ++calls }) } })
  await host.create('acme')
  const values = host.tenant('acme').subscribe('heldAt', [])
  await values.next()
  const next = values.next()
  await expect.poll(() => calls).toBeGreaterThan(1)
  await host.tenant('acme').commands.hold('A1', 'ann')
  expect((await next).value).toMatchObject({ held: 1 })
})
