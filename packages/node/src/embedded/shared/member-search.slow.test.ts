/** Counts the starts among openings in one process. The test plays the other processes by listening at entries of its own. */
import { readdirSync, rmSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { SocketsDirectory } from '@balsa/host/internal'
import { MAX_CLUSTER_VERSION } from '@balsa/machine/internal'
import { afterEach, beforeEach, expect, it, type MockInstance, vi } from 'vitest'
import { temporaryDirectory } from '../../local-cluster.test-support.js'
import { MemberThread } from '../member-thread.js'
import { readStoreOptions } from '../store-options.js'
import { HostDials } from './host-dials.js'
import { MemberLink } from './member-link.js'
import { drawClaimName, drawMemberName, entryNameOf, type Opener, type OpenerRole } from './openings.js'
import { claimStart } from './start-claim.js'

const OTHER: Opener = { role: 'app', token: 'other00000', maxVersion: MAX_CLUSTER_VERSION }
const PATIENTLY = { timeout: 60_000 }

let sockets: SocketsDirectory
let starts: MockInstance<typeof MemberThread.open>
const cleanUps: (() => unknown)[] = []

beforeEach(async () => {
  sockets = await SocketsDirectory.create(await temporaryDirectory())
  starts = vi.spyOn(MemberThread, 'open')
})
afterEach(async () => {
  starts.mockRestore()
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp()
  await sockets.close()
  await rm(sockets.dataDir, { recursive: true })
})

async function open(role: OpenerRole = 'app', openTimeoutMs = 60_000, { dataDir } = sockets): Promise<MemberLink | null> {
  const context = { signal: new AbortController().signal, logger: undefined, warn: () => undefined }
  const link = await MemberLink.open(readStoreOptions({ dataDir, openTimeoutMs }), context, role, false)
  cleanUps.push(() => link?.close())
  return link
}

/** Listens like a suspended process: it accepts connections, and sends nothing. */
async function suspendedAt(name: string): Promise<void> {
  const accepted: Socket[] = []
  const stop = await sockets.listen(name, (socket) => accepted.push(socket))
  cleanUps.push(stop ?? (() => undefined), () => accepted.forEach((socket) => socket.destroy()))
}

function newDials(): HostDials {
  const dials = new HostDials(sockets, 'app')
  cleanUps.push(() => dials.reset())
  return dials
}

it('starts one member for openings that come at once, and withdraws the claim', async () => {
  // Load the member's code first, which can take longer than a claim lasts.
  await (await open())?.close()
  starts.mockClear()
  await Promise.all(Array.from({ length: 6 }, () => open()))
  expect(starts).toHaveBeenCalledTimes(1)
  expect(sockets.list('m-')).toHaveLength(1)
})

it('grants no claim beside an entry that the caller has not seen', async () => {
  await suspendedAt(drawMemberName(OTHER.token))
  expect(await claimStart(sockets, OTHER, () => false)).toBeNull()
  expect(sockets.list('m-')).toHaveLength(1)
})

it('waits for a claim for a bounded time, and twice as long for the next', async () => {
  const dials = newDials()
  for (const limit of [4, 8]) {
    const withdraw = await claimStart(sockets, OTHER, () => true)
    cleanUps.push(() => withdraw?.())
    let pauses = 0
    for (await dials.poll(); dials.starter !== undefined && pauses <= limit; await dials.poll(), pauses++) await dials.pause('slow')
    expect(pauses).toBe(limit)
  }
  await expect(open('app', 1)).rejects.toThrow('which is starting the store')
  expect(starts).not.toHaveBeenCalled()
})

it('gives a claimant more time if it has several stores to start', async () => {
  const second = await SocketsDirectory.create(await temporaryDirectory())
  cleanUps.push(
    () => rm(second.dataDir, { recursive: true }),
    () => second.close(),
  )
  for (const store of [sockets, second]) cleanUps.push((await claimStart(store, OTHER, () => true)) ?? (() => undefined))
  await Promise.all([sockets, second].map((store) => expect(open('app', 1500, store)).rejects.toThrow('which is starting the store')))
  expect(starts).not.toHaveBeenCalled()
})

it('takes a suspended claimant for no holder of the lock, and passes over it', async () => {
  const first = await open()
  await suspendedAt(drawClaimName(OTHER.token))
  const dials = newDials()
  await dials.poll()
  expect(first?.route).toHaveProperty('socketName', dials.lockHolder?.name)
  await first?.close()
  await open()
  expect(starts).toHaveBeenCalledTimes(2)
})

it('takes over if the successor claims nothing', async () => {
  const [first, second] = [await open(), await open()]
  await suspendedAt(entryNameOf(OTHER))
  await first?.close()
  await expect.poll(() => second?.route instanceof MemberThread, PATIENTLY).toBe(true)
})

it('keeps a tool from starting the member while an application has the store open', async () => {
  await suspendedAt(entryNameOf(OTHER))
  await expect(open('tool', 1500)).rejects.toThrow(`process ${process.pid}, which has the store`)
  expect(starts).not.toHaveBeenCalled()
})

it('starts no empty store if the files are deleted before a takeover', async () => {
  const [first, second] = [await open(), await open()]
  // The test's claim holds the takeover back.
  const withdraw = await claimStart(sockets, OTHER, () => true)
  await first?.close()
  for (const name of readdirSync(sockets.dataDir)) if (name !== 'balsa-sockets') rmSync(join(sockets.dataDir, name), { recursive: true })
  await withdraw?.()
  expect(await second?.stopped).toMatchObject({ code: 'DATA_DIRECTORY' })
  expect(starts).toHaveBeenCalledTimes(1)
})
