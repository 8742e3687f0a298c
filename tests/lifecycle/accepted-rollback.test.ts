/** What follows from the advice that a directory gets if all of it, or only its log, is an older copy. */
import { cp, rm } from 'node:fs/promises'
import { openStore } from 'balsa'
import { freePorts } from 'test-ports'
import { expect, it } from 'vitest'
import { run as balsactl } from '../../packages/cli/src/cli.test-support.js'
import { nodeSite } from './sites.js'

it.each([1, 3])('fencing tokens keep rising after an accepted rollback of %i members, which jumps only once', async (size) => {
  const { path } = await nodeSite('openStore')
  const members = Object.fromEntries((await freePorts(size)).map((port, at) => [`m${at}`, `127.0.0.1:${port}`]))
  const ids = Object.keys(members)
  async function nextToken(): Promise<number> {
    await using stack = new AsyncDisposableStack()
    const opening = ids.map((id) => openStore({ dataDir: path('data', id), ...(size > 1 && { id, members }) }))
    const [store] = (await Promise.all(opening)).map((opened) => stack.use(opened))
    await using lock = await store?.lock('work')
    return lock?.fencingToken ?? 0
  }
  await nextToken()
  await cp(path('data'), path('copy'), { recursive: true })
  const lost = await nextToken()
  await rm(path('data'), { recursive: true })
  await cp(path('copy'), path('data'), { recursive: true })
  for (const id of ids) expect(await balsactl(['recover', '--accept-rollback', '--data-dir', path('data', id)])).toMatchObject({ code: 0 })
  const first = await nextToken()
  expect(first).toBeGreaterThan(lost)
  expect(await nextToken()).toBe(first + 2)
})

it('a single node whose log alone is an older copy is advised to salvage, which keeps every write', async () => {
  const { path } = await nodeSite('openStore')
  const dataDir = path('data')
  const put = async (value: string): Promise<void> => {
    await using store = await openStore({ dataDir })
    // A large value makes the stop take a checkpoint.
    await store.put('large', new Uint8Array(1_000_000))
    await store.put('k', value)
  }
  await put('old')
  await cp(dataDir, path('copy'), { recursive: true, filter: (file) => !/tables|applied/.test(file) })
  await put('new')
  await cp(path('copy'), dataDir, { recursive: true })
  const refusal = await openStore({ dataDir }).catch((error: unknown) => error)
  expect(refusal).toMatchObject({ code: 'CORRUPT', hint: expect.stringContaining('balsactl salvage') })
  expect(await balsactl(['salvage', path('saved'), '--data-dir', dataDir])).toMatchObject({ code: 0 })
  expect(await balsactl(['snapshot', 'restore', path('saved'), '--data-dir', path('new')])).toMatchObject({ code: 0 })
  await using store = await openStore({ dataDir: path('new') })
  expect((await store.get('k'))?.text()).toBe('new')
})
