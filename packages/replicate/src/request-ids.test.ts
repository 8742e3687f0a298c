import { expect, it, onTestFinished } from 'vitest'
import { testHost } from './hosted/test-host.js'
import type { RequestIdOptions } from './program.js'
import { testCluster } from './test-cluster.js'

const DAY_MS = 24 * 3600 * 1000

const counter = {
  initial: { n: 0 },
  commands: {
    add: (state: { n: number }, by: number) => (state.n += by),
    take(state: { n: number }) {
      if (state.n === 0) throw Object.assign(new RangeError('nothing is left'), { code: 'EMPTY' })
      return --state.n
    },
  },
  queries: { n: (state: { n: number }) => state.n },
}

async function tenantWith(requestIds: RequestIdOptions = {}) {
  const host = await testHost({ ...counter, requestIds })
  onTestFinished(() => host.close())
  await host.create('acme')
  const acme = host.tenant('acme')
  return { host, acme, as: (requestId: string) => acme.commandsWith({ requestId }) }
}

it('gives every call with one id the first result, also within one batch', async () => {
  const { acme, as } = await tenantWith()
  const results = await Promise.all([as('a').add(5), as('a').add(5), as('b').add(1), as('a').add(5)])
  expect({ results, again: await as('a').add(5), n: await acme.queries.n() }).toEqual({ results: [5, 5, 6, 5], again: 5, n: 6 })
})

it('repeats the first error, so that a late copy cannot succeed after the client was told otherwise', async () => {
  const { acme, as } = await tenantWith()
  await expect(as('a').take()).rejects.toMatchObject({ code: 'EMPTY' })
  await acme.commands.add(1)
  await expect(as('a').take()).rejects.toMatchObject({ name: 'RangeError', code: 'EMPTY' })
  expect(await acme.queries.n()).toBe(1)
})

it('refuses an id with other arguments or another command, and keeps its result', async () => {
  const { acme, as } = await tenantWith()
  await as('a').add(5)
  await expect(as('a').add(6)).rejects.toMatchObject({ code: 'INVALID', message: expect.stringContaining('other arguments') })
  await expect(as('a').take()).rejects.toMatchObject({ code: 'INVALID' })
  expect({ again: await as('a').add(5), n: await acme.queries.n() }).toEqual({ again: 5, n: 5 })
})

it.each(['', 'x'.repeat(257)])('refuses an id that is empty or too long', async (id) => {
  const { as } = await tenantWith()
  await expect(as(id).add(1)).rejects.toThrow(/requestId must be a string of 1 to 256/)
})

it('keeps an id for a day, and then forgets it', async () => {
  const { host, acme, as } = await tenantWith()
  await as('a').add(1)
  await host.advance(DAY_MS - 60_000)
  await acme.commands.add(0)
  expect(await as('a').add(1)).toBe(1)
  await host.advance(120_000)
  await acme.commands.add(0)
  expect(await as('a').add(1)).toBe(2)
})

it('refuses new ids while the table is full, and forgets none before its time', async () => {
  const { host, acme, as } = await tenantWith({ maxBytes: 600, keepMs: 60_000 })
  const outcomes = await Promise.allSettled(['a', 'b', 'c', 'd', 'e'].map((id) => as(id).add(1)))
  expect(outcomes.map((each) => (each.status === 'fulfilled' ? each.value : each.reason.code))).toEqual([1, 2, 3, 'NO_SPACE', 'NO_SPACE'])
  expect({ known: await as('a').add(1), withoutId: await acme.commands.add(10) }).toEqual({ known: 1, withoutId: 13 })
  await host.advance(61_000)
  expect(await as('d').add(1)).toBe(14)
})

it('gives the first result on another member, after an outage that was longer than its time', async () => {
  const cluster = await testCluster({ ...counter, requestIds: { keepMs: 10_000 }, snapshots: { maxLogBytes: 1, trailingEntries: 0 } })
  await expect(cluster.commandsWith({ requestId: 'failed' }).take()).rejects.toThrow(RangeError)
  await cluster.commandsWith({ requestId: 'a' }).add(5)
  await cluster.advance(1000)
  for (const member of cluster.members) cluster.crash(member)
  await cluster.advance(20_000)
  for (const member of cluster.members) cluster.restart(member)
  await cluster.converge()
  for (const member of cluster.members) {
    expect(await cluster.commandsWith({ member, requestId: 'a' }).add(5)).toBe(5)
    await expect(cluster.commandsWith({ member, requestId: 'failed' }).take()).rejects.toMatchObject({ code: 'EMPTY' })
  }
  expect(await cluster.queries.n()).toBe(5)
})

it("does not keep Balsa's own refusal, so that a retry succeeds once the deploy has ended", async () => {
  const cluster = await testCluster(counter)
  const next = { ...counter, commands: { ...counter.commands, double: (state: { n: number }) => (state.n = 2 * state.n + 1) } }
  const [member = 0] = cluster.members
  const deployed = await cluster.deploy(next, { members: [member] })
  const double = () => deployed.commandsWith({ member, requestId: 'a' }).double()
  await expect(double()).rejects.toMatchObject({ code: 'FEATURE_UNAVAILABLE' })
  await cluster.deploy(next)
  expect({ first: await double(), again: await double() }).toEqual({ first: 1, again: 1 })
})
