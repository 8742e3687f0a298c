/** What a new cluster requires by default: all its members, and a secret. */
import { connect, openStore } from 'balsa'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { ENTRY_POINTS, type EntryPoint, nodeSite } from './sites.js'

const REAL = Object.keys(ENTRY_POINTS) as EntryPoint[]
const LONG_TIMEOUT = { timeout: 60_000 }
const WAITING = /waits for all members.*missing m3/g

describe.each(REAL)('%s', (entryPoint) => {
  it('two empty members wait for the third, and serve once it has come', async () => {
    const site = await nodeSite(entryPoint)
    const early = Promise.all([site.start('m1'), site.start('m2')])
    await expect.poll(() => site.log().match(WAITING)?.length, LONG_TIMEOUT).toBeGreaterThanOrEqual(2)
    expect(site.log()).not.toContain('"role":"leader"')
    const m3 = await site.start('m3')
    expect(await (await early)[0].add()).toBe(1)
    expect(await m3.add()).toBe(2)
  })
})

it.each(['balsad', 'openStore'] as const)('%s: two members that have lost their disks begin no second history', async (entryPoint) => {
  const site = await nodeSite(entryPoint)
  const nodes = await Promise.all([site.start('m1'), site.start('m2'), site.start('m3')])
  for (const node of nodes) await node.add()
  await expect.poll(() => site.log().match(/peer connected/g)?.length, LONG_TIMEOUT).toBeGreaterThanOrEqual(6)
  await Promise.all(nodes.map((node) => node.close()))
  await Promise.all([site.erase('m1'), site.erase('m2')])
  const logged = site.log().length
  const ends = ['m1', 'm2'].map((name) =>
    site.start(name).then(
      ({ stopped }) => stopped,
      (error: unknown) => error,
    ),
  )
  await expect.poll(() => site.log().match(WAITING)?.length, LONG_TIMEOUT).toBeGreaterThanOrEqual(2)
  await site.start('m3', {}, 'balsad')
  for (const end of ends) expect(await end).toMatchObject({ code: 'DISK_REPLACED' })
  expect(site.log().slice(logged)).not.toContain('"role":"leader"')
})

it('openStore names the missing member when its time is up', async () => {
  const site = await nodeSite('openStore')
  const starts = ['m1', 'm2'].map((name) => site.start(name, { openTimeoutMs: 4000 }))
  const message = expect.stringMatching(/waits for all members.*m3/)
  await Promise.all(starts.map((start) => expect(start).rejects.toMatchObject({ code: 'DEADLINE', message })))
})

it.each(['balsad', 'replicate', 'Replica'] as const)('%s: members can be started in turn', async (entryPoint) => {
  const site = await nodeSite(entryPoint)
  const m1 = await site.start('m1')
  for (const name of ['m2', 'm3']) await site.start(name)
  expect(await m1.add()).toBe(1)
})

it.each(['balsad', 'replicate'] as const)('%s: one member creates the cluster for others that may only join', async (entryPoint) => {
  const site = await nodeSite(entryPoint)
  const [m1] = await Promise.all([site.start('m1'), site.start('m2', { join: true }), site.start('m3', { join: true })])
  expect(await m1.add()).toBe(1)
})

it("with --initial-cluster-state new, a majority of balsad's members suffices, as in etcd", async () => {
  const site = await nodeSite('balsad')
  const [m1] = await Promise.all([site.start('m1', { isSaidToBeNew: true }), site.start('m2', { isSaidToBeNew: true })])
  expect(await m1.add()).toBe(1)
  expect(await (await site.start('m3')).add()).toBe(2)
})

describe('the secret', () => {
  afterEach(() => void vi.unstubAllEnvs())

  it.each(['openStore', 'replicate', 'Replica'] as const)('%s needs one on loopback too', async (entryPoint) => {
    vi.stubEnv('BALSA_INSECURE', '')
    const site = await nodeSite(entryPoint)
    await expect(site.start('m1', { alone: true })).rejects.toMatchObject({ code: 'CONFIG', hint: expect.stringContaining('BALSA_SECRET') })
    expect(await site.files('m1')).toEqual([])
  })

  it('BALSA_SECRET admits members and clients, keeps out a member without it, and leaves a single node alone', async () => {
    vi.stubEnv('BALSA_SECRET', 's'.repeat(32))
    const site = await nodeSite('openStore')
    const [m1, , m3] = await Promise.all([site.start('m1'), site.start('m2'), site.start('m3')])
    await m1.add()
    await using client = await connect({ members: site.members, deadlineMs: 60_000 })
    expect(await client.increment('n')).toBe(2)
    await m3.close()
    const other = { id: 'm3', members: site.members, dataDir: site.path('other'), insecure: true, worker: false, openTimeoutMs: 1000 }
    await expect(openStore(other)).rejects.toMatchObject({ code: 'DEADLINE' })
    await using single = await openStore({ dataDir: site.path('single') })
    expect((await single.status()).members).toHaveLength(1)
  })
})
