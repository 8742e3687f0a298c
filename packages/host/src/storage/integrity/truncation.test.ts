import { copyFile, stat, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { NodeFileSystem } from '../../fs/node-file-system.js'
import { LmdbBackend } from '../lmdb-backend.js'
import { newDirectory, open } from '../lmdb-backend.test-support.js'
import { verifyFile } from './verify.js'

const PAGE_BYTES = 4096

async function misses(path: string): Promise<boolean> {
  try {
    await verifyFile(path)
    return false
  } catch (error) {
    expect(error).toMatchObject({ code: 'CORRUPT', message: expect.stringContaining('its end is missing') })
    return true
  }
}

/** Small values, and some that take pages of their own. */
async function written(directory: string): Promise<string> {
  const backend = await open(directory)
  backend.write(7, (batch) => {
    for (let at = 0; at < 2000; at++) batch.put('current', `key${String(at).padStart(5, '0')}`, new Uint8Array(at % 100 === 0 ? 9000 : 100))
  })
  await backend.close()
  return join(directory, 'state-00000001.mdb')
}

it('finds out wherever a file was cut, and takes a whole one for whole', async () => {
  const directory = await newDirectory()
  const path = await written(directory)
  expect(await misses(path)).toBe(false)
  const { size } = await stat(path)
  const copy = join(directory, 'copy')
  for (let end = size - PAGE_BYTES; end >= 2 * PAGE_BYTES; end -= 7 * PAGE_BYTES) {
    await copyFile(path, copy)
    await truncate(copy, end)
    expect(await misses(copy), `${end} of ${size} bytes`).toBe(true)
  }
})

it('does not miss what is free at the end', async () => {
  const directory = await newDirectory()
  const path = await written(directory)
  const backend = await open(directory)
  for (let index = 8; index < 12; index++) {
    backend.write(index, (batch) => batch.put('current', 'key00001', new Uint8Array(index)))
    await backend.flush()
  }
  backend.write(12, (batch) => batch.put('current', 'large', new Uint8Array(50 * PAGE_BYTES)))
  await backend.flush()
  backend.write(13, (batch) => batch.delete('current', 'large'))
  await backend.close()
  const { size } = await stat(path)
  await truncate(path, size - 40 * PAGE_BYTES)
  expect(await misses(path)).toBe(false)
  expect((await open(directory)).appliedIndex).toBe(13)
})

it('a store whose data file was copied in part says so, where LMDB would end the process', async () => {
  const directory = await newDirectory()
  const path = await written(directory)
  await truncate(path, 40 * PAGE_BYTES)
  const opened = LmdbBackend.open({ fileSystem: new NodeFileSystem(), directory })
  await expect(opened).rejects.toMatchObject({ code: 'CORRUPT', message: expect.stringContaining('its end is missing') })
})
