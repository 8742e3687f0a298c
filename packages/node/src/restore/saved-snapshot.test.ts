import { execFileSync } from 'node:child_process'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { temporaryDirectory } from '../local-cluster.test-support.js'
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
