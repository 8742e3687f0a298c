import { open, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { bringIn, SinglePages } from './single-pages.js'

const MIB = 1024 * 1024

let directory: string
let path: string

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'balsa-single-pages-'))
  path = join(directory, 'data')
})

afterEach(async () => {
  await rm(directory, { recursive: true, force: true })
})

const sizeNow = async (): Promise<number> => (await stat(path)).size / MIB

describe.runIf(process.platform === 'linux')('Room behind a data file (needs Linux)', () => {
  it('is made when little is left, is a hole, and changes nothing of what is there', async () => {
    const content = Buffer.alloc(5 * MIB, 7)
    await writeFile(path, content)
    const pages = new SinglePages(path)
    await pages.extend(5 * MIB)
    expect(await sizeNow()).toBe(15)
    // Somebody writes there while it is filled with pages.
    const file = await open(path, 'r+')
    await file.write(Buffer.alloc(MIB, 8), 0, MIB, 5 * MIB)
    await file.close()
    await pages.close()
    const found = await readFile(path)
    expect(found.subarray(0, 5 * MIB).equals(content)).toBe(true)
    expect(found.subarray(5 * MIB, 6 * MIB).every((byte) => byte === 8)).toBe(true)
    expect(found.subarray(6 * MIB).every((byte) => byte === 0)).toBe(true)
  })

  it('grows with what is in use, and a file never gets shorter', async () => {
    await writeFile(path, new Uint8Array(40 * MIB))
    const sizes: number[] = []
    for (const used of [4, 6, 16, 24, 39]) {
      const pages = new SinglePages(path)
      await pages.extend(used * MIB)
      await pages.close()
      sizes.push(await sizeNow())
    }
    expect(sizes).toEqual([40, 40, 48, 72, 117])
  })

  it('does not keep all that is in the file from coming into the page cache, which changes nothing either', async () => {
    const content = Buffer.alloc(5 * MIB + 4096, 7)
    await writeFile(path, content)
    const pages = new SinglePages(path)
    await Promise.all([bringIn(path, () => true), pages.extend(5 * MIB + 4096)])
    await pages.close()
    expect((await readFile(path)).subarray(0, content.length).equals(content)).toBe(true)
  })

  it('is not worth it for a small file, and fails for no one', async () => {
    await writeFile(path, new Uint8Array(3 * MIB))
    const pages = new SinglePages(path)
    await pages.extend(3 * MIB)
    expect(await sizeNow()).toBe(3)
    await expect(new SinglePages(join(directory, 'missing')).extend(5 * MIB)).resolves.toBeUndefined()
  })
})
