import { mkdtemp, rm, stat, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { cutShort } from './cut-short.js'

let directory: string

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'balsa-cut-'))
})
afterEach(() => rm(directory, { recursive: true }))

it('leaves the beginning of a file, and all of a small one', async () => {
  const path = join(directory, 'file')
  for (const [before, after] of [
    [200 * 1024 * 1024, 1024 * 1024],
    [2 * 1024 * 1024, 1024 * 1024],
    [5000, 5000],
  ] as const) {
    await writeFile(path, 'the beginning')
    await truncate(path, before)
    await cutShort(path)
    expect((await stat(path)).size).toBe(after)
  }
})

it('does not mind a file that is gone', async () => {
  await expect(cutShort(join(directory, 'none'))).resolves.toBeUndefined()
})
