/** The usual life of a shared store. The slow tests of this folder have the races and faults. */
import { rm } from 'node:fs/promises'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { temporaryDirectory } from '../../local-cluster.test-support.js'
import { openStore } from '../../open-store.js'
import { MemberThread } from '../member-thread.js'
import { readStoreOptions } from '../store-options.js'
import { MemberLink } from './member-link.js'
import type { OpenerRole } from './openings.js'

let dataDir: string
const opened: { close(): Promise<void> }[] = []

beforeEach(async () => void (dataDir = await temporaryDirectory()))
afterEach(async () => {
  for (const each of opened.splice(0).reverse()) await each.close()
  await rm(dataDir, { recursive: true })
})

async function open() {
  const store = await openStore({ dataDir, shared: true, worker: false, deadlineMs: 60_000 })
  opened.push(store)
  return store
}

async function link(role: OpenerRole): Promise<MemberLink | null> {
  const context = { signal: new AbortController().signal, logger: undefined, warn: () => undefined }
  const found = await MemberLink.open(readStoreOptions({ dataDir, openTimeoutMs: 60_000 }), context, role, false)
  if (found !== null) opened.push(found)
  return found
}

it('shares one state, and applies each call once when the opening that runs the member closes', async () => {
  const [first, second] = [await open(), await open()]
  await first.increment('n')
  const counts = [second.increment('n'), second.increment('n')]
  await first.close()
  expect(await Promise.all([...counts, second.increment('n')])).toEqual([2, 3, 4])
})

it('moves the member from a tool to the first application, but not to another tool', async () => {
  await (await open()).close()
  const [first, second] = [await link('tool'), await link('tool')]
  const runsMember = (each: MemberLink | null): boolean => each?.route instanceof MemberThread
  expect({ first: runsMember(first), second: runsMember(second) }).toEqual({ first: true, second: false })
  expect(runsMember(await link('app'))).toBe(true)
})
