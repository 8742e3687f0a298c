import * as fs from 'node:fs'
import { join } from 'node:path'
import { FAILED_READ, Retries, type RetryClock } from '@balsa/raft/internal'
import { expect, it } from 'vitest'
import { newDirectory } from '../storage/disk-backend.test-support.js'
import { type FileCalls, POOL_CALLS } from './file-calls.js'
import { fileSystemOn } from './node-file-system.js'

function virtualClock(): RetryClock {
  let nowMs = 0
  return { now: () => nowMs, sleep: async (ms) => void (nowMs += ms), block: (ms) => void (nowMs += ms) }
}

const failure = (code: string): Error => Object.assign(new Error(code), { code })

/** Returns a real file system on which the call `name` fails with `code` for `forMs` of virtual time. */
async function failing(name: keyof FileCalls, code: string, forMs: number) {
  const clock = virtualClock()
  let attempts = 0
  const call = (...args: unknown[]): unknown => {
    attempts++
    return clock.now() < forMs ? Promise.reject(failure(code)) : Reflect.apply(POOL_CALLS[name], undefined, args)
  }
  const directory = await newDirectory()
  const path = join(directory, 'file')
  fs.writeFileSync(path, 'abc')
  return { fileSystem: fileSystemOn({ calls: { ...POOL_CALLS, [name]: call }, clock }), directory, path, attempts: () => attempts, clock }
}

it.each(['EPERM', 'EACCES', 'EBUSY'])('retries a rename and a removal that keep failing with %s for 8 s', async (code) => {
  const renaming = await failing('rename', code, 8000)
  await renaming.fileSystem.rename(renaming.path, `${renaming.path}2`)
  expect(fs.readdirSync(renaming.directory)).toEqual(['file2'])
  const removing = await failing('unlink', code, 8000)
  await removing.fileSystem.remove(removing.path)
  expect(fs.readdirSync(removing.directory)).toEqual([])
})

it('stops retrying a rename after 30 s, and names the likely cause', async () => {
  const { fileSystem, path, clock } = await failing('rename', 'EBUSY', Infinity)
  await expect(fileSystem.rename(path, `${path}2`)).rejects.toMatchObject({ code: 'IO_ERROR', hint: expect.stringContaining('virus') })
  expect(Math.floor(clock.now() / 1000)).toBe(30)
})

it('does not retry the removal of a directory, or a rename with an unknown outcome', async () => {
  const removing = await failing('unlink', 'EPERM', Infinity)
  await expect(removing.fileSystem.remove(removing.directory)).rejects.toMatchObject({ code: 'IO_ERROR' })
  const renaming = await failing('rename', 'EIO', 1)
  await expect(renaming.fileSystem.rename(renaming.path, `${renaming.path}2`)).rejects.toMatchObject({ code: 'IO_ERROR' })
  expect([removing.attempts(), renaming.attempts()]).toEqual([1, 1])
})

it.each([
  ['open', 'EBUSY'],
  ['read', 'EIO'],
] as const)('reads a file although %s fails with %s for a second', async (name, code) => {
  const { fileSystem, path } = await failing(name, code, 1000)
  const handle = await fileSystem.open(path, 'read')
  expect(Buffer.from(await handle.read(0, 9)).toString()).toBe('abc')
  await handle.close()
})

it('never retries a failed fsync', async () => {
  const { fileSystem, path, attempts } = await failing('fdatasync', 'EIO', 1)
  const handle = await fileSystem.open(path, 'readwrite')
  await expect(handle.datasync()).rejects.toMatchObject({ code: 'IO_ERROR' })
  expect(attempts()).toBe(1)
  await handle.close()
})

it('retries a synchronous read for 2 s in total, not per sector, when many sectors are bad', () => {
  const clock = virtualClock()
  const retries = new Retries(clock)
  const readUntil = (endMs: number) =>
    retries.repeatBlocking(FAILED_READ, failure('EIO'), () => {
      if (clock.now() < endMs) throw failure('EIO')
      return 'read'
    })
  for (let sector = 0; sector < 100; sector++) expect(() => readUntil(Infinity)).toThrow('EIO')
  expect(Math.floor(clock.now() / 1000)).toBe(2)
  clock.block(10_000)
  expect(readUntil(clock.now() + 1000)).toBe('read')
})
