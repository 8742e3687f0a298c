import { readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { TABLES, type Table } from '@balsa/kv'
import type { FileSystem } from '@balsa/raft'
import fc from 'fast-check'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { EndingFileSystem } from '../../fs/ending-file-system.test-support.js'
import { roomForCopy } from './defragmentation.js'
import type { Overgrown } from './growth.js'
import type { LmdbBackend } from '../lmdb-backend.js'
import { LmdbFile } from '../lmdb/lmdb-file.js'
import type { LmdbBackendOptions } from '../lmdb-options.js'
import { newDirectory, open } from '../lmdb-backend.test-support.js'

/** Very different keys and values, of which some are longer than a page or than LMDB's keys. */
const keys = fc.oneof(
  fc.string({ unit: fc.constantFrom('a', 'b', '\0', '\u00ff'), minLength: 1, maxLength: 6 }),
  fc.constantFrom('k'.repeat(1977), 'k'.repeat(1978), `${'k'.repeat(1978)}j`, 'k'.repeat(6000)),
)
const changes = fc.array(
  fc.record({
    table: fc.constantFrom<Table>('current', 'history', 'meta'),
    key: keys,
    value: fc.option(fc.constantFrom(0, 1, 300, 5000, 70_000)),
  }),
  { maxLength: 100 },
)

const contentOf = (backend: LmdbBackend): readonly string[] =>
  TABLES.flatMap((table) =>
    backend.page(table, { from: '', to: null }, 100_000).map(({ key, value }) => `${table} ${key} ${value.length} ${value.at(-1)}`),
  )

function write(backend: LmdbBackend, index: number, from: number, to: number, fill: number): void {
  backend.write(index, (batch) => {
    for (let at = from; at < to; at++) batch.put('current', `key${String(at).padStart(6, '0')}`, new Uint8Array(500).fill(fill))
  })
}

/** All pages of the first content are needed as long as somebody looks at it. */
async function grown(directory: string, options: Partial<LmdbBackendOptions> = {}): Promise<LmdbBackend> {
  const backend = await open(directory, options)
  write(backend, 1, 0, 2000, 1)
  await backend.flush()
  const moment = backend.snapshot()
  for (let index = 2; index <= 6; index++) {
    write(backend, index, 0, 2000, index)
    await backend.flush()
  }
  moment.close()
  return backend
}

const dataFiles = async (directory: string): Promise<readonly string[]> =>
  (await readdir(directory)).filter((name) => name.endsWith('.mdb') || name.endsWith('.mdb-lock'))

describe('a data file without gaps', () => {
  it('holds what the old one held, whatever that was, and goes on from there', async () => {
    await fc.assert(
      fc.asyncProperty(fc.array(changes, { minLength: 3, maxLength: 3 }), fc.boolean(), async ([before, meanwhile, after], usesThread) => {
        const directory = await newDirectory()
        const backend = await open(directory, usesThread ? { threadChanges: 1 } : {})
        const plain = await open(await newDirectory())
        let index = 0
        const change = (steps: typeof before = []): void => {
          index += 1
          for (const target of [backend, plain])
            target.write(index, (batch) => {
              for (const { table, key, value } of steps) {
                if (value === null) batch.delete(table, key)
                else batch.put(table, key, new Uint8Array(value).fill(index))
              }
            })
        }
        change(before)
        await backend.flush()
        const done = backend.defragment()
        change(meanwhile)
        await done
        expect(contentOf(backend)).toEqual(contentOf(plain))
        change(after)
        await backend.flush()
        expect(backend.durableIndex).toBe(3)
        expect(contentOf(backend)).toEqual(contentOf(plain))
        await backend.close()
        const again = await open(directory)
        expect([again.appliedIndex, contentOf(again)]).toEqual([3, contentOf(plain)])
      }),
      { numRuns: 25 },
    )
  })

  it('takes very many changes right after it was made', async () => {
    const backend = await open(await newDirectory())
    for (let index = 1; index <= 5; index++) {
      write(backend, index, 0, 5000, index)
      await backend.flush()
    }
    await backend.defragment()
    write(backend, 6, 0, 5000, 6)
    await backend.flush()
    expect([backend.durableIndex, backend.get('current', 'key004999')?.[0]]).toEqual([6, 6])
  })

  it('gives back what is free, while others look at an earlier moment', async () => {
    const directory = await newDirectory()
    const backend = await grown(directory)
    const { totalBytes } = backend
    const moment = backend.snapshot()
    await backend.defragment()
    expect(backend.totalBytes).toBeLessThan(totalBytes / 2)
    expect(backend.totalBytes).toBeLessThan(1.1 * backend.usedBytes)
    write(backend, 7, 0, 10, 7)
    expect(moment.get('current', 'key000000')?.[0]).toBe(6)
    moment.close()
    expect(backend.get('current', 'key000000')?.[0]).toBe(7)
    await backend.close()
    expect(await dataFiles(directory)).toHaveLength(2)
  })

  it('is what another member gets when most of the old one is free', async () => {
    const options = { smallFileBytes: 100_000 }
    const backend = await grown(await newDirectory(), options)
    const { totalBytes } = backend
    const shared = await backend.transfer.share()
    expect(shared.sizeBytes).toBeLessThan(totalBytes / 2)
    expect(shared.index).toBe(6)
    shared.close()
    const { totalBytes: smaller } = backend
    const next = await backend.transfer.share()
    expect([next.sizeBytes, backend.totalBytes]).toEqual([shared.sizeBytes, smaller])
    next.close()
  })

  it('is made unasked when the old one grows although most of it is free, but not while that is being sent', async () => {
    const told: Overgrown[] = []
    const options = { needlessBytes: 1_000_000, onOvergrown: (overgrown: Overgrown) => void told.push(overgrown) }
    const backend = await open(await newDirectory(), options)
    let index = 0
    const writeAll = async (): Promise<void> => {
      index += 1
      write(backend, index, 0, 2000, index)
      await backend.flush()
    }
    await writeAll()
    const shared = await backend.transfer.share()
    while (index < 8) await writeAll()
    expect(told).toEqual([])
    const moment = backend.snapshot()
    shared.close()
    while (told.length === 0 && index < 30) await writeAll()
    const [{ sizeBytes, defragmented }] = told as [Overgrown]
    await defragmented
    expect(backend.totalBytes).toBeLessThan(sizeBytes / 4)
    expect([moment.get('current', 'key001999')?.[0], backend.get('current', 'key001999')?.[0]]).toEqual([8, index])
  })

  it('is given up when another content comes meanwhile', async () => {
    const directory = await newDirectory()
    const backend = await grown(directory)
    const done = backend.defragment()
    const replacement = backend.replace()
    replacement.put('current', 'k', Uint8Array.of(9))
    await replacement.commit(9)
    await done
    expect([backend.appliedIndex, contentOf(backend)]).toEqual([9, ['current k 1 9']])
    await backend.close()
    expect(await dataFiles(directory)).toHaveLength(2)
    expect(contentOf(await open(directory))).toEqual(['current k 1 9'])
  })

  it('is refused when it cannot be written, and the old one lives on', async () => {
    const directory = await newDirectory()
    const backend = await grown(directory)
    const before = contentOf(backend)
    await writeFile(join(directory, 'state-00000002.mdb'), 'taken')
    await expect(backend.defragment()).rejects.toMatchObject({ code: 'UNAVAILABLE', family: 'refused' })
    expect(contentOf(backend)).toEqual(before)
    write(backend, 7, 0, 1, 7)
    await backend.flush()
    await backend.defragment()
    await backend.close()
    expect(await dataFiles(directory)).toHaveLength(2)
  })

  it('is not begun when it would fill the disk', async () => {
    const backend = await grown(await newDirectory())
    const { totalBytes } = backend
    const used = vi.spyOn(LmdbFile.prototype, 'usedBytes', 'get').mockReturnValue(2 ** 60)
    onTestFinished(() => used.mockRestore())
    await expect(backend.defragment()).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringMatching(/needs \d+ MB on the disk, which has \d+ MB free/),
      hint: expect.stringContaining('endpoint defrag'),
    })
    expect([backend.totalBytes, backend.get('current', 'key001999')?.[0]]).toEqual([totalBytes, 6])
  })

  it('leaves the log a quarter as much room as it takes itself, and a GiB at most', () => {
    expect([roomForCopy(4000), roomForCopy(2 ** 40)]).toEqual([5000, 2 ** 40 + 2 ** 30])
  })

  it('counts wholly or not at all when the process ends at any step', async () => {
    let done = false
    for (let steps = 0; !done; steps++) {
      const directory = await newDirectory()
      const fileSystem: FileSystem & { stepsLeft: number } = new EndingFileSystem()
      const backend = await grown(directory, { fileSystem })
      const before = contentOf(backend)
      fileSystem.stepsLeft = steps
      done = await backend.defragment().then(
        () => true,
        () => false,
      )
      await backend.close({ flush: false }).catch(() => undefined)
      const again = await open(directory)
      expect([again.appliedIndex, contentOf(again)], `after ${steps} steps`).toEqual([6, before])
      await again.close()
      expect(await dataFiles(directory)).toHaveLength(2)
      expect(steps).toBeLessThan(50)
    }
  })
})
