import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { asMemberId } from '@balsa/raft'
import { expect, it, onTestFinished } from 'vitest'
import { formerAddresses } from './former-addresses.js'

const LOGGED = ['a:1', 'b:1']
const CLUSTER_ID = 7

function directory(write = (save: () => void, _directory: string) => save()) {
  const ignore = () => undefined
  const ports = { directory: mkdtempSync(join(tmpdir(), 'balsa-former-')), logger: { info: ignore, warn: ignore, error: ignore } }
  onTestFinished(() => rmSync(ports.directory, { recursive: true }))
  return (addresses: string[] | undefined, logged = LOGGED, clusterId = 8) => {
    const members = logged.map((address, at) => ({ id: asMemberId(at + 1), name: '', address, clientAddress: '' }))
    const list = addresses && { addresses, clusterId, members: [] }
    const { entries, save } = formerAddresses(ports, { clusterId: CLUSTER_ID, memberId: asMemberId(1) }, list, members)
    write(save, ports.directory)
    return [...entries]
  }
}

it('allows the addresses in the log if the list is outdated or absent', () => {
  const start = directory()
  expect(start(['x:1', 'B:1'])).toEqual([])
  expect(start(['x:1', 'y:1'], LOGGED, CLUSTER_ID)).toEqual([])
  expect(start(undefined)).toEqual([])
})

it('refuses them from the first start with an unrelated list, until a list names one of them', () => {
  const start = directory()
  const former = ['1 a:1', '2 b:1']
  expect(start(['x:1'])).toEqual(former)
  expect(start(['x:1'], ['x:1', 'b:1'])).toEqual(former)
  expect(start(undefined)).toEqual(former)
  expect(start(['x:1', 'b:1'])).toEqual([])
  expect(start(undefined)).toEqual([])
})

it.each([false, true])('survives a failed write, and records them if it is asked again (%s)', (retries) => {
  const start = directory((save, path) => {
    const obstacle = join(path, 'former-addresses.tmp')
    mkdirSync(obstacle)
    save()
    rmSync(obstacle, { recursive: true })
    if (retries) save()
  })
  expect(start(['x:1'])).toHaveLength(2)
  expect(start(['x:1'], ['x:1', 'b:1'])).toHaveLength(retries ? 2 : 0)
})
