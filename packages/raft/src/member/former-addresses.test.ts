import { expect, it, vi } from 'vitest'
import { asMemberId } from '../base/types.js'
import { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { type FormerAddressPorts, formerAddresses } from './former-addresses.js'

const LOGGED = ['a:1', 'b:1']
const FORMER = ['1 a:1', '2 b:1']
const ignore = () => undefined

async function directory(more: Partial<FormerAddressPorts> = {}) {
  const fileSystem = new MemoryFileSystem()
  await fileSystem.makeDirectory('/data')
  const ports = {
    fileSystem,
    directory: '/data',
    logger: { info: ignore, warn: ignore, error: ignore },
    identity: { clusterId: 7, memberId: asMemberId(1) },
    sameAddress: (a: string, b: string) => a.toLowerCase() === b.toLowerCase(),
    ...more,
  }
  /** The first of `given` is the member's own address. */
  const open = (given: string[] | null, logged = LOGGED) =>
    formerAddresses(
      { ...ports, given, listed: given?.slice(1).map((address) => ({ name: 'm2', address })) ?? [] },
      logged.map((address, at) => ({ id: asMemberId(at + 1), name: `m${at + 1}`, address, clientAddress: '' })),
    )
  const start = async (...parameters: Parameters<typeof open>) => {
    const { entries, save } = await open(...parameters)
    await save()
    return [...entries]
  }
  return { fileSystem, open, start }
}

it.each<[string, string[] | null, string[], string[]]>([
  ['is at its address', ['a:1'], LOGGED, []],
  ['is at its address, with an outdated list', ['a:1', 'y:1'], LOGGED, []],
  ['has moved, and is given a current peer', ['x:1', 'B:1'], LOGGED, []],
  ['has moved, with a list of other addresses', ['x:1', 'y:1'], LOGGED, FORMER],
  ['has moved, without a list', ['x:1'], LOGGED, FORMER],
  ['has moved, and has no peers', ['x:1'], ['a:1'], []],
  ['does not know its address', null, LOGGED, []],
])('a member that %s', async (_name, given, logged, former) => {
  expect(await (await directory()).start(given, logged)).toEqual(former)
})

it('names the addresses that it dials, those that it does not, and the way out', async () => {
  const { open } = await directory()
  expect((await open(['x:1', 'y:1'])).obstacle).toEqual({
    reason: expect.stringContaining('dials only m2 (y:1), and not m2 (b:1) from its log'),
    hint: expect.stringContaining('change one entry with each restart'),
  })
  expect((await open(['x:1'])).obstacle?.reason).toContain('dials nobody')
})

it('remembers the former addresses while the log changes, until it is given one of them', async () => {
  const { start } = await directory()
  expect(await start(['x:1'])).toEqual(FORMER)
  expect(await start(['x:1'], ['x:1', 'b:1'])).toEqual(FORMER)
  expect(await start(null)).toEqual(FORMER)
  expect(await start(['x:1', 'b:1'])).toEqual([])
  expect(await start(null)).toEqual([])
})

it.each([false, true])('survives a failed write, and records them if it is asked again (%s)', async (retries) => {
  const { fileSystem, open, start } = await directory()
  const { save } = await open(['x:1'])
  vi.spyOn(fileSystem, 'open').mockRejectedValueOnce(new Error('no space left'))
  await save()
  if (retries) await save()
  expect(await start(['x:1'], ['x:1', 'b:1'])).toEqual(retries ? FORMER : [])
})

it('gives an empty member those of the peer that it joined through, even if that no longer responds', async () => {
  const views = new Map([
    ['y:1', { clusterId: 7, memberId: asMemberId(2), kind: 'store', established: true, members: [], former: ['2 b:1'] }],
  ])
  const probe = async () => ({ type: 'unreachable', reason: 'down' }) as const
  const { start } = await directory({ discovery: { peers: [{ name: 'm2', address: 'y:1' }], probe, views } })
  expect(await start(['x:1', 'y:1'], [])).toEqual(['2 b:1'])
})
