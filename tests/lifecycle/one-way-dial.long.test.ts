/** Members whose addresses lead nowhere, as while DNS caches are stale after a deploy. They can still dial the others. */
import { freePorts } from 'test-ports'
import { expect, it } from 'vitest'
import { ENTRY_POINTS, type EntryPoint, nodeSite } from './sites.js'

it.each(Object.keys(ENTRY_POINTS) as EntryPoint[])('%s writes with a member that no peer can dial', async (entryPoint) => {
  const site = await nodeSite(entryPoint)
  const [m1, m2, m3] = await Promise.all([site.start('m1'), site.start('m2'), site.start('m3')])
  await m1.add()
  await m3.close()
  const moved = await site.start('m3', { listen: site.spare })
  await m2.close()
  expect([await m1.add(), await moved.add()]).toEqual([2, 3])
})

it('does not let a twin replace a member whose address it claims, although it can open all connections itself', async () => {
  const site = await nodeSite('replicate')
  const [m1, , m3] = await Promise.all([site.start('m1'), site.start('m2'), site.start('m3')])
  await Promise.all([m1.add(), m3.add()])
  await m3.close()
  const stop = new AbortController()
  const [port] = await freePorts(1)
  const twin = site.start('m3', { replaceLostDisk: true, twin: true, listen: `127.0.0.1:${port}`, signal: stop.signal })
  await expect.poll(site.log, { timeout: 60_000 }).toContain(`the leader must reach the new m3 at ${site.members.m3}`)
  stop.abort()
  await expect(twin).rejects.toMatchObject({ code: 'ABORTED' })
  expect(await (await site.start('m3')).add()).toBe(3)
})
