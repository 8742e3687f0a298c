import { execFileSync } from 'node:child_process'
import { mkdir, rm, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { temporaryDirectory } from '../local-cluster.test-support.js'
import { backUpChunks } from '../replica/replica-backup.js'
import { readSaved } from './saved-snapshot.js'

/** A system program. It does not come from an npm package. */
const MKFIFO = 'mkfifo'

let directory: string

beforeEach(async () => {
  directory = await temporaryDirectory()
})

afterEach(() => rm(directory, { recursive: true }))

it('says that a pipe is no regular file, without waiting for its writer', async ({ skip }) => {
  if (process.platform === 'win32') skip('Windows has no mkfifo')
  const pipe = join(directory, 'pipe')
  execFileSync(MKFIFO, [pipe])
  await expect(readSaved(pipe)).rejects.toMatchObject({ code: 'INVALID', message: expect.stringContaining('is a pipe') })
})

it('says that a directory is no snapshot', async () => {
  await expect(readSaved(directory)).rejects.toMatchObject({ code: 'INVALID', message: expect.stringContaining('is a directory') })
})

it("names the database in etcd's data directory", async () => {
  const snap = join(directory, 'member', 'snap')
  await mkdir(snap, { recursive: true })
  await writeFile(join(snap, 'db'), '')
  await expect(readSaved(directory)).rejects.toMatchObject({
    message: expect.stringContaining("is etcd's data directory"),
    hint: expect.stringContaining(join(snap, 'db')),
  })
})

it.each([0, 1, 200_000])('streams a state of %i bytes as it was saved', async (bytes) => {
  const path = join(directory, 'backup')
  const state = Buffer.alloc(bytes, 'abcdefg')
  await backUpChunks(path, [state])
  expect(await buffer((await readSaved(path)).chunks(''))).toEqual(state)
})

it.each([
  ['replaced', (path: string) => backUpChunks(path, [Buffer.from('other')])],
  ['truncated', (path: string) => truncate(path, 100)],
])('withholds the last chunk of a file that was %s after its verification', async (_how, change) => {
  const path = join(directory, 'backup')
  await backUpChunks(path, [Buffer.from('state')])
  const saved = await readSaved(path)
  await change(path)
  const first = saved.chunks('')[Symbol.asyncIterator]().next()
  await expect(first).rejects.toMatchObject({ code: 'INVALID', message: expect.stringContaining('has changed') })
})
