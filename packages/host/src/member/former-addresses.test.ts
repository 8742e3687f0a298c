import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { asMemberId, MemoryFileSystem } from '@balsa/raft'
import { expect, it, onTestFinished } from 'vitest'
import { NodeFileSystem } from '../fs/node-file-system.js'
import { formerAddresses } from './former-addresses.js'
import { planSearch } from './place.js'

const LOGGED = ['a:1', 'b:1']
const CLUSTER_ID = 7

function directory(write = (save: () => Promise<void>, _directory: string) => save()) {
  const ignore = () => undefined
  const ports = { directory: mkdtempSync(join(tmpdir(), 'balsa-former-')), logger: { info: ignore, warn: ignore, error: ignore } }
  onTestFinished(() => rmSync(ports.directory, { recursive: true }))
  return async (addresses: string[] | undefined, logged = LOGGED, clusterId = 8) => {
    const members = logged.map((address, at) => ({ id: asMemberId(at + 1), name: '', address, clientAddress: '' }))
    const list = addresses && { addresses, clusterId, members: [] }
    const { entries, save } = await formerAddresses(
      { ...ports, fileSystem: new NodeFileSystem(), place: { list } },
      { clusterId: CLUSTER_ID, memberId: asMemberId(1) },
      members,
    )
    await write(save, ports.directory)
    return [...entries]
  }
}

it('allows the addresses in the log if the list is outdated or absent', async () => {
  const start = directory()
  expect(await start(['x:1', 'B:1'])).toEqual([])
  expect(await start(['x:1', 'y:1'], LOGGED, CLUSTER_ID)).toEqual([])
  expect(await start(undefined)).toEqual([])
})

it('refuses them from the first start with an unrelated list, until a list names one of them', async () => {
  const start = directory()
  const former = ['1 a:1', '2 b:1']
  expect(await start(['x:1'])).toEqual(former)
  expect(await start(['x:1'], ['x:1', 'b:1'])).toEqual(former)
  expect(await start(undefined)).toEqual(former)
  expect(await start(['x:1', 'b:1'])).toEqual([])
  expect(await start(undefined)).toEqual([])
})

it.each([false, true])('survives a failed write, and records them if it is asked again (%s)', async (retries) => {
  const start = directory(async (save, path) => {
    const obstacle = join(path, 'former-addresses.tmp')
    mkdirSync(join(obstacle, 'child'), { recursive: true })
    await save()
    rmSync(obstacle, { recursive: true })
    if (retries) await save()
  })
  expect(await start(['x:1'])).toHaveLength(2)
  expect(await start(['x:1'], ['x:1', 'b:1'])).toHaveLength(retries ? 2 : 0)
})

it('gives an empty member those of the peer that it joined through, even if that no longer responds', async () => {
  const bodies = [JSON.stringify({ clusterId: String(CLUSTER_ID), members: [], former: ['1 a:1'] })]
  const getMembers = async () => ({ code: bodies.length > 0 ? 200 : 502, body: bodies.pop() ?? '' })
  const discovery = planSearch({ peers: [{ name: 'x', address: 'x:1' }] } as never, { getMembers })
  await discovery.probe('x:1')
  const ports = { directory: '/data', fileSystem: new MemoryFileSystem(), logger: console, place: { discovery } }
  const { entries } = await formerAddresses(ports, { clusterId: CLUSTER_ID, memberId: asMemberId(3) }, [])
  expect([...entries]).toEqual(['1 a:1'])
})
