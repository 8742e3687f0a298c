import { writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { Page, TABLES, type Table } from '@balsa/kv'
import fc from 'fast-check'
import { beforeAll, describe, expect, it } from 'vitest'
import { BUFFER_LIMITS } from '../change-buffer/limits.js'
import { encodeState } from '../lmdb/schema.js'
import { Unit } from '../memtable/memtable.js'
import { newDirectory, SMALL_BUFFER } from '../lmdb-backend.test-support.js'
import { loadEngine } from '../lmdb/engine.js'
import { LmdbFile } from '../lmdb/lmdb-file.js'
import { packChanges } from './packed-changes.js'
import { WriterThread } from './writer-thread.js'

const newPath = async (): Promise<string> => join(await newDirectory(), 'data.mdb')

beforeAll(loadEngine)

interface Change {
  readonly table: Table
  readonly key: string
  readonly value: Uint8Array | null
}

function piecesOf(changes: readonly Change[], perPiece: number): Uint8Array[] {
  const pieces: Uint8Array[] = []
  for (let from = 0; from < changes.length; from += perPiece) {
    const unit = new Unit(0)
    for (const { table, key, value } of changes.slice(from, from + perPiece)) unit.add(table, key, value)
    pieces.push(packChanges(unit))
  }
  return pieces
}

const contentOf = (file: LmdbFile): string[] =>
  TABLES.flatMap((table) =>
    file.view
      .fill(new Page(100_000), table, { from: '', to: null }, true)
      .entries.map(({ key, value }) => `${table} ${key} ${value.length} ${value[0]}`),
  )

const change: fc.Arbitrary<Change> = fc.record({
  table: fc.constantFrom<Table>('current', 'history', 'meta'),
  // Few and close to each other, so that many are changed again; of very different lengths.
  key: fc.oneof(
    fc.string({ unit: fc.constantFrom('a', 'b', '\0', '\u00ff'), minLength: 1, maxLength: 9 }),
    fc.constantFrom('k'.repeat(1977), `${'k'.repeat(1976)}j`),
  ),
  value: fc.option(fc.constantFrom(0, 1, 300, 5000).map((length) => new Uint8Array(length).fill(length & 0xff))),
})

describe('the thread that writes', () => {
  it('leaves what a plain map leaves, change by change, in every transaction', async () => {
    await fc.assert(
      fc.asyncProperty(fc.array(fc.array(change, { minLength: 1, maxLength: 200 }), { maxLength: 4 }), async (transactions) => {
        const path = await newPath()
        const file = LmdbFile.open({ path, mapBytes: 128 * 1024 })
        const expected = new Map<string, Uint8Array>()
        let index = 0
        for (const changes of transactions) {
          index += 1
          await file.appendPacked(piecesOf(changes, 50), new Set(TABLES), index)
          for (const { table, key, value } of changes) {
            if (value === null) expected.delete(`${table} ${key}`)
            else expected.set(`${table} ${key}`, value)
          }
          file.renew()
          const lines = [...expected].map(([key, value]) => `${key} ${value.length} ${value[0]}`)
          expect(contentOf(file).sort()).toEqual(lines.sort())
        }
        await file.close()
        const again = LmdbFile.open({ path })
        expect(again.appliedIndex).toBe(index)
        await again.close()
      }),
      { numRuns: 15 },
    )
  })

  it('takes turns with the other writer, also over many nested transactions', async () => {
    const file = LmdbFile.open({ path: await newPath() })
    const many = Array.from(
      { length: 10_000 },
      (_, at): Change => ({ table: 'current', key: `key${(at * 7919) % 10_000}`, value: Uint8Array.of(at) }),
    )
    for (let round = 1; round <= 6; round += 2) {
      // Every page of the round before is changed again, some of them in several nested transactions, and half of the keys go.
      await file.appendPacked(piecesOf(many, 2048), new Set(['current']), round)
      const half = new Unit(round + 1)
      for (let at = 0; at < 10_000; at += 2) half.add('current', `key${at}`, null)
      await file.append(half, round + 1)
      file.renew()
      expect(file.view.fill(new Page(20_000), 'current', { from: '', to: null }, false).entries).toHaveLength(5000)
    }
    await file.close()
  })

  it('writes nothing behind something that is missing, and two files have two of them', async () => {
    const file = LmdbFile.open({ path: await newPath() })
    const other = LmdbFile.open({ path: await newPath() })
    const pieces = (): Uint8Array[] => piecesOf([{ table: 'meta', key: 'k', value: Uint8Array.of(1) }], 1)
    const many = Array.from({ length: 3000 }, (_, at): Change => ({ table: 'current', key: `key${at}`, value: Uint8Array.of(at) }))
    // LMDB takes no empty key; what the transaction has done before that does not stay.
    const bad = piecesOf([...many, { table: 'meta', key: '', value: Uint8Array.of(1) }], 5000)
    await expect(file.appendPacked(bad, new Set(TABLES), 1)).rejects.toMatchObject({ code: 'IO_ERROR' })
    await expect(file.appendPacked(pieces(), new Set(['meta']), 2)).rejects.toMatchObject({ code: 'IO_ERROR' })
    await other.appendPacked(pieces(), new Set(['meta']), 3)
    file.renew()
    other.renew()
    expect([contentOf(file), contentOf(other)]).toEqual([[], ['meta k 1 1']])
    await Promise.all([file.close(), other.close()])
  })

  it('leaves the content as it was when a job ends between its merges and its changes', async () => {
    const path = await newPath()
    const file = LmdbFile.open({ path })
    const puts = (step: number): Change[] =>
      Array.from({ length: 600 / step }, (_, at) => ({ table: 'current', key: `key${at * step}`, value: Uint8Array.of(step) }))
    await file.appendPacked(piecesOf(puts(1), 50), new Set(TABLES), 1)
    await file.appendPacked(piecesOf(puts(5), 50), new Set(TABLES), 2, { course: 'grow', limits: SMALL_BUFFER })
    const [content, buffered] = [contentOf(file), file.view.bufferedChanges]
    const bad = piecesOf([...puts(3), { table: 'meta', key: '', value: Uint8Array.of(1) }], 50)
    await expect(file.appendPacked(bad, new Set(TABLES), 3, { course: 'shrink', limits: SMALL_BUFFER })).rejects.toMatchObject({
      code: 'IO_ERROR',
    })
    await file.close()
    const again = LmdbFile.open({ path })
    expect(again.view.bufferedChanges).toBeGreaterThan(0)
    expect(again.view.bufferedChanges).toBeLessThan(buffered)
    expect([again.appliedIndex, contentOf(again)]).toEqual([2, content])
    await again.close()
  })

  it('writes a transaction that changes more pages than LMDB holds in memory', async () => {
    const path = await newPath()
    // Each value has a page of its own, and these are small.
    const options = { path, noSubdir: true, maxDbs: 16, pageSize: 512 }
    const thread = new WriterThread(options)
    const changes = Array.from(
      { length: 170_000 },
      (_, at): Change => ({ table: 'current', key: `${1e6 + at}`, value: new Uint8Array(300).fill(at) }),
    )
    await thread.write(
      {
        pieces: piecesOf(changes, 5000),
        state: encodeState(0, 1),
        number: 1,
        course: 'empty',
        limits: BUFFER_LIMITS,
      },
      () => undefined,
    )
    await thread.close()
    const file = LmdbFile.open({ path })
    expect((await file.verify()).entries).toBe(changes.length)
    expect(changes.filter(({ key, value }) => file.view.peek('current', key)?.[299] !== value?.[0])).toEqual([])
    await file.close()
  })

  it.each([-30782, -30781])('repeats a transaction that LMDB abandons with %i until another one has committed', async (code) => {
    const path = await newPath()
    const engine = `${path}.cjs`
    await writeFile(
      engine,
      `exports.open = (options) => {
        const root = require(${JSON.stringify(createRequire(import.meta.url).resolve('lmdb'))}).open(options)
        const run = root.transactionSync
        const current = root.openDB({ name: 'current', encoding: 'binary', keyEncoding: 'binary' })
        let badId
        root.transactionSync = (work) =>
          run.call(root, () => {
            work()
            if (current.getBinary(Buffer.from('k')) && root.getWriteTxnId() === (badId ??= root.getWriteTxnId()))
              throw Object.assign(new Error('abandoned'), { code: ${code} })
          })
        return root
      }`,
    )
    const options = { path, noSubdir: true, maxDbs: 16 }
    const thread = new WriterThread(options, engine)
    const pieces = piecesOf([{ table: 'current', key: 'k', value: Uint8Array.of(7) }], 1)
    await thread.write({ pieces, state: encodeState(0, 1), number: 1, course: 'empty', limits: BUFFER_LIMITS }, () => undefined)
    await thread.close()
    const file = LmdbFile.open({ path })
    expect((await file.verify()).rebuiltDigests).toBeNull()
    expect(contentOf(file)).toEqual(['current k 1 7'])
    await file.close()
  })
})
