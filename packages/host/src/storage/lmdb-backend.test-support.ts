import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { NodeFileSystem } from '../fs/node-file-system.js'
import type { BufferLimits } from './change-buffer/limits.js'
import { LmdbBackend } from './lmdb-backend.js'
import type { LmdbBackendOptions } from './lmdb-options.js'

/** Some hundred keys reach each of them. */
export const SMALL_BUFFER: BufferLimits = {
  heavyChanges: 4,
  scatteredKeys: 1,
  keysPerChange: 1,
  mostChanges: 200,
  runChanges: 6,
  manyRuns: 4,
  mostRuns: 6,
  mostDeletions: 24,
  meanBytes: 2000,
  mergedChanges: 60,
  blockBytes: 80,
}

/** Gone after the test. */
export async function newDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'balsa-lmdb-'))
  onTestFinished(() => rm(directory, { recursive: true }))
  return directory
}

/** Closed after the test, as the end of the process would do it. */
export async function open(directory: string, options: Partial<LmdbBackendOptions> = {}): Promise<LmdbBackend> {
  const backend = await LmdbBackend.open({ fileSystem: new NodeFileSystem(), directory, ...options })
  onTestFinished(() => backend.close({ flush: false }))
  return backend
}

export const dataFileIn = async (directory: string): Promise<string> =>
  join(directory, (await readFile(join(directory, 'CURRENT'), 'latin1')).trim())

/** Flips the lowest bit of the last byte of `text`, wherever the data file holds it. The file may be open. */
export async function damage(directory: string, text: string): Promise<void> {
  const path = await dataFileIn(directory)
  const content = await readFile(path, 'latin1')
  expect(content.includes(text)).toBe(true)
  const flipped = text.slice(0, -1) + String.fromCharCode(text.charCodeAt(text.length - 1) ^ 1)
  await writeFile(path, content.split(text).join(flipped), { encoding: 'latin1', flag: 'r+' })
}
