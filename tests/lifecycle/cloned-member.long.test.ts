/** A copy of a member's directory that runs with the member's flags on another machine, as a clone of a virtual machine does. */
import { cp } from 'node:fs/promises'
import { expect, it } from 'vitest'
import { type EntryPoint, nodeSite } from './sites.js'

const LONG_TIMEOUT = { timeout: 60_000 }
const PRODUCTION = { clusterToken: 'production' }
const TWO_PROCESSES = /two processes connect as the same member, from 127\.0\.0\.1:\d+ and from 127\.0\.0\.1:\d+/

/** Returns a cluster whose m1 is stopped and copied. Its counter is at 3. */
async function cloned(entryPoint: EntryPoint) {
  const site = await nodeSite(entryPoint)
  const start = (name: string) => site.start(name, PRODUCTION)
  const [m1, m2, m3] = await Promise.all([start('m1'), start('m2'), start('m3')])
  for (const node of [m1, m2, m3]) await node.add()
  await m1.close()
  await cp(site.path('m1'), site.path('twin'), { recursive: true })
  const startCopy = (clusterToken: string) => site.start('m1', { clusterToken, twin: true, listen: site.spare })
  return { site, m2, m3, start, startCopy }
}

it('refuses a copy with another token while the member is down', async () => {
  const { site, m2, start, startCopy } = await cloned('balsad')
  await startCopy('staging')
  await expect.poll(site.log, LONG_TIMEOUT).toContain('one cluster token, this node said another')
  expect(await m2.add()).toBe(4)
  expect((await fetch(`http://${site.twinEndpoint}/readyz`)).status).toBe(503)
  expect(site.log()).not.toMatch(TWO_PROCESSES)
  expect(await (await start('m1')).add()).toBe(5)
})

it.each<[EntryPoint, string]>([
  ['balsad', 'staging'],
  ['balsad', 'production'],
  ['replicate', 'production'],
])('%s warns of a copy with the token %s, and the member keeps its place through a restart', async (entryPoint, token) => {
  const { site, m2, m3, start, startCopy } = await cloned(entryPoint)
  const m1 = await start('m1')
  await m3.close()
  expect(await m1.add()).toBe(4)
  await startCopy(token)
  await expect.poll(site.log, LONG_TIMEOUT).toContain("does not respond at that member's configured address")
  expect(site.log()).toMatch(TWO_PROCESSES)
  await m1.close()
  expect([await (await start('m1')).add(), await m2.add()]).toEqual([5, 6])
})

it('gives the member its place back from a copy that has stood in for it', async () => {
  const { site, start, startCopy } = await cloned('balsad')
  expect(await (await startCopy('production')).add()).toBe(4)
  expect(await (await start('m1')).add()).toBe(5)
  await expect.poll(site.log, LONG_TIMEOUT).toContain('so it runs on a copy')
  expect(site.log()).toMatch(TWO_PROCESSES)
})

it('warns while a copy stands in for a member, and of no other member', async () => {
  const { site, m2, m3, startCopy } = await cloned('balsad')
  await m3.close()
  await startCopy('production')
  expect(await m2.add()).toBe(4)
  const reported = () => [...new Set(site.log().match(/(?<=connected as the member at )[^,]+/g))]
  await expect.poll(reported, LONG_TIMEOUT).toEqual([site.members.m1])
})
