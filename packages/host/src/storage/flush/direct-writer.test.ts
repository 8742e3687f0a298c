import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { DirectWriter } from './direct-writer.js'

const PAGE = 4096
const MIB = 1024 * 1024

let directory: string
let path: string

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'balsa-direct-'))
  path = join(directory, 'file')
  await writeFile(path, new Uint8Array(0))
})

afterEach(async () => {
  await rm(directory, { recursive: true, force: true })
})

/** Null where this file system takes nothing past the page cache: then there is nothing to test. */
async function opened(): Promise<DirectWriter | null> {
  const writer = await DirectWriter.open(path)
  if (writer === null || (await writer.write(0, new Uint8Array(PAGE)))) return writer
  await writer.close()
  return null
}

describe('What is written past the page cache', () => {
  it('is found in the file, also where it is larger than what is written at a time', async ({ skip }) => {
    const writer = await opened()
    if (writer === null) return skip('the file system has no direct I/O')
    const first = new Uint8Array(MIB).map((_, at) => at % 251)
    const second = new Uint8Array(2 * MIB + 3 * PAGE).map((_, at) => at % 241)
    expect(await writer.write(0, first)).toBe(true)
    expect(await writer.write(MIB, second)).toBe(true)
    await writer.close()
    expect((await readFile(path)).equals(Buffer.concat([first, second]))).toBe(true)
  })

  it('is whole pages only: all else is left to others', async ({ skip }) => {
    const writer = await opened()
    if (writer === null) return skip('the file system has no direct I/O')
    expect(await writer.write(PAGE, new Uint8Array(PAGE + 1))).toBe(false)
    expect(await writer.write(PAGE + 512, new Uint8Array(PAGE))).toBe(false)
    expect((await readFile(path)).length).toBe(PAGE)
    await writer.close()
    expect(await writer.write(PAGE, new Uint8Array(PAGE))).toBe(false)
  })

  it('has a file to go to', async () => {
    expect(await DirectWriter.open(join(directory, 'missing'))).toBeNull()
  })
})
