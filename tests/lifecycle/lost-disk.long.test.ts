/** Tests `replaceLostDisk` on real files and sockets. The simulator adds crashes and partitions (replacement-run.ts). */
import dns from 'node:dns/promises'
import { syncBuiltinESMExports } from 'node:module'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ClientEndpoint } from '../../packages/server/src/member/client-endpoint.js'
import { ENTRY_POINTS, type EntryPoint, nodeSite } from './sites.js'

const HEALS = { replaceLostDisk: true }
const LONG_TIMEOUT = { timeout: 60_000 }

async function startAll(entryPoint: EntryPoint) {
  const site = await nodeSite(entryPoint)
  const nodes = await Promise.all([site.start('m1', HEALS), site.start('m2', HEALS), site.start('m3', HEALS)])
  for (const node of nodes) await node.add()
  return { site, nodes }
}

describe.each(Object.keys(ENTRY_POINTS) as EntryPoint[])('%s', (entryPoint) => {
  it('keeps its data while each member in turn loses its disk', async () => {
    const { site, nodes } = await startAll(entryPoint)
    for (const [at, node] of nodes.entries()) {
      await node.close()
      await site.erase(`m${at + 1}`)
      const replacement = await site.start(`m${at + 1}`, { ...HEALS, join: at === 1 })
      expect((await replacement.view()).addresses).toHaveLength(3)
      expect(await replacement.add()).toBe(4 + at)
    }
    expect(site.log()).not.toContain('connection between members refused')
  })
})

it('waits for its own name to resolve, and names the listen option if it never does', async () => {
  const site = await nodeSite('replicate')
  const lookup = vi.spyOn(dns, 'lookup').mockRejectedValue(Object.assign(new Error('no record'), { code: 'ENOTFOUND' }))
  const publish = () => {
    lookup.mockRestore()
    syncBuiltinESMExports()
  }
  onTestFinished(publish)
  syncBuiltinESMExports()
  const members = { m1: site.members.m1.replace('127.0.0.1', 'localhost') }
  const refusal = { code: 'CONFIG', hint: expect.stringContaining('(listen,') }
  await expect(site.start('m1', { members, openTimeoutMs: 1 }, 'openStore')).rejects.toMatchObject(refusal)
  const starting = site.start('m1', { members })
  await expect.poll(() => lookup.mock.calls.length, LONG_TIMEOUT).toBeGreaterThan(3)
  publish()
  expect((await (await starting).view()).addresses).toContain(members.m1)
  expect(site.log()).toContain('waiting for localhost to resolve')
})

it.each(['openStore', 'replicate'] as const)('%s replaces a learner by a learner, by itself or with replaceMember', async (entryPoint) => {
  const { site, nodes } = await startAll(entryPoint)
  const fourth = { members: { m4: site.spare }, join: true }
  await nodes[0].addLearner(site.spare)
  await (await site.start('m4', { ...fourth, ...HEALS })).close()
  await site.erase('m4')
  await (await site.start('m4', { ...fourth, ...HEALS })).close()
  await site.erase('m4')
  await nodes[0].replace?.('m4')
  expect(await (await site.start('m4', fourth)).add()).toBe(4)
  expect(site.log()).not.toMatch(/"voters":"[^"]*m4/)
})

it('lets a twin at another address wait until the member has gone', async () => {
  const { site, nodes } = await startAll('replicate')
  const twin = { ...HEALS, twin: true, members: { m3: site.spare } }
  await expect(site.start('m3', { ...twin, openTimeoutMs: 1000 })).rejects.toMatchObject({ code: 'DEADLINE' })
  const waiting = site.start('m3', twin)
  await expect.poll(site.log, LONG_TIMEOUT).toContain(`m3 (${site.members.m3}) is running`)
  expect(await nodes[2].add()).toBe(4)
  await nodes[2].close()
  expect(await (await waiting).add()).toBe(5)
  expect((await nodes[0].view()).addresses).toEqual([site.members.m1, site.members.m2, site.spare])
})

it('serves no client from its empty state while it waits for its place', async () => {
  const { site, nodes } = await startAll('openStore')
  const waiting = site.start('m3', { ...HEALS, twin: true, members: { m3: site.spare } })
  await expect.poll(site.log, LONG_TIMEOUT).toContain('waiting to be admitted')
  await expect.poll(async () => (await fetch(`http://${site.twinEndpoint}/livez`)).status, LONG_TIMEOUT).toBe(200)
  const body = JSON.stringify({ key: btoa('n'), serializable: true })
  const read = await fetch(`http://${site.twinEndpoint}/v3/kv/range`, { method: 'POST', body })
  expect(read.status, await read.text()).toBe(503)
  await nodes[2].close()
  expect(await (await waiting).add()).toBe(4)
})

it.each(['openStore', 'replicate', 'Replica'] as const)('%s serves nothing when a waiting twin is aborted', async (entryPoint) => {
  const { site, nodes } = await startAll(entryPoint)
  // A request would hit a store's briefly opened endpoint only by chance.
  const listen = vi.spyOn(ClientEndpoint.prototype, 'listen')
  onTestFinished(() => listen.mockRestore())
  const stop = new AbortController()
  const waiting = site.start('m3', { ...HEALS, twin: true, members: { m3: site.spare }, signal: stop.signal })
  await expect.poll(site.log, LONG_TIMEOUT).toContain('waiting to be admitted')
  stop.abort()
  await expect(waiting).rejects.toMatchObject({ code: 'ABORTED' })
  expect(listen).not.toHaveBeenCalled()
  for (const address of [site.spare, site.twinEndpoint])
    await expect(fetch(`http://${address}/livez`)).rejects.toMatchObject({ cause: { code: 'ECONNREFUSED' } })
  expect(await nodes[2].add()).toBe(4)
})

it('waits with an empty majority, says why, and writes nothing', async () => {
  const { site, nodes } = await startAll('replicate')
  await Promise.all(nodes.map((node) => node.close()))
  await Promise.all([site.erase('m1'), site.erase('m2')])
  const brief = { ...HEALS, waitForAllMembersMs: 0, openTimeoutMs: 4000 }
  const refuse = (reason: RegExp) => Promise.all(['m1', 'm2'].map((name) => expect(site.start(name, brief)).rejects.toThrow(reason)))
  await refuse(/waits for all members.*m3/)
  await site.start('m3', HEALS)
  await refuse(/only while a majority runs with its data.*balsactl recover/)
  expect([...(await site.files('m1')), ...(await site.files('m2'))]).toEqual([])
})

it('heals a directory that a start without the option has left', async () => {
  const { site, nodes } = await startAll('Replica')
  await Promise.all(nodes.map((node) => node.close()))
  await site.erase('m3')
  await (await site.start('m3')).close()
  await Promise.all([site.start('m1'), site.start('m2')])
  expect(await (await site.start('m3', HEALS)).add()).toBe(4)
})
