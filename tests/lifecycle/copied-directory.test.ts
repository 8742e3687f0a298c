/** Directories that are opened with a member list of other addresses, as a copy for staging is. */
import { once } from 'node:events'
import { createServer } from 'node:net'
import { freePorts } from 'test-ports'
import { expect, it, onTestFinished } from 'vitest'
import { ENTRY_POINTS, type EntryPoint, nodeSite, type Start } from './sites.js'

it.each(Object.keys(ENTRY_POINTS) as EntryPoint[])('%s never dials the former addresses, even after a restart', async (entryPoint) => {
  const site = await nodeSite(entryPoint)
  const startAll = (names: string[], start?: Start) => Promise.all(names.map((name) => site.start(name, start)))
  const original = await startAll(['m1', 'm2', 'm3'])
  for (const node of original) await node.add()
  await Promise.all(original.map((node) => node.close()))
  const dialed: string[] = []
  for (const [name, address] of Object.entries(site.members)) {
    const server = createServer((socket) => void (dialed.push(name), socket.destroy()))
    await once(server.listen(Number(address.split(':')[1]), '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close())
  }

  const [m1 = '', m2 = '', m3 = ''] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const members = { m1, m2, m3 }
  const copies = await startAll(['m1', 'm2'], { members })
  // The log then shares two addresses with the list, and still has the former address of m3.
  for (const node of copies)
    await expect.poll(async () => (await node.view()).addresses, { timeout: 60_000 }).toEqual([m1, m2, site.members.m3])
  await Promise.all(copies.map((node) => node.close()))
  expect(await (await startAll(['m1', 'm2'], { members }))[0]?.add()).toBe(4)
  expect(await (await site.start('m3', { members })).add()).toBe(5)
  expect(dialed).toEqual([])
  expect(site.log()).toContain('shares no address with the log')
})
