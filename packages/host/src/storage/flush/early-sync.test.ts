import { type FileHandle, mkdtemp, open, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { EarlySync } from './early-sync.js'

let directory: string

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'balsa-early-sync-'))
})

afterEach(async () => {
  await rm(directory, { recursive: true, force: true })
})

describe('Early syncs', () => {
  it('come to rest when they are stopped, can be started again, and change nothing', async () => {
    const path = join(directory, 'file')
    await writeFile(path, 'pages')
    const early = new EarlySync(path)
    for (let round = 0; round < 3; round++) {
      early.start(() => true)
      early.start(() => true)
      early.stop()
      await early.rest()
    }
    expect(await readFile(path, 'utf8')).toBe('pages')
  })

  it.runIf(process.platform === 'linux')('are made only while it is pressing', async () => {
    const path = join(directory, 'file')
    const file = await open(path, 'w')
    const datasync = vi.spyOn(Object.getPrototypeOf(file) as FileHandle, 'datasync')
    onTestFinished(() => datasync.mockRestore())
    await file.close()
    const early = new EarlySync(path)
    const answers = [false, true, false, false, true]
    early.start(() => {
      if (answers.length === 1) early.stop()
      return answers.shift() === true
    })
    await early.rest()
    expect([answers.length, datasync.mock.calls.length]).toEqual([0, 2])
  })

  it('end by themselves when the file is not there', async () => {
    const early = new EarlySync(join(directory, 'missing'))
    early.start(() => true)
    await expect(early.rest()).resolves.toBeUndefined()
    early.stop()
  })
})
