/** A value that no answer has is not read: a few hundred large ones would hold up the event loop for a second. */
import type { TableReader, WriteBatch } from '@balsa/kv'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { LmdbBackend } from './lmdb-backend.js'
import { newDirectory, open, SMALL_BUFFER } from './lmdb-backend.test-support.js'
import { LmdbFile } from './lmdb/lmdb-file.js'
import { LmdbView } from './lmdb/lmdb-view.js'
import { Slab } from './memtable/slab.js'

const KEYS = 80
const LARGE = new Uint8Array(200_000)
const SMALL = Uint8Array.of(1)
const EVERYTHING = { from: '', to: null }
const keyOf = (at: number): string => `k${100 + at}`
const keys = Array.from({ length: KEYS }, (_, at) => keyOf(at))

const putLarge = (batch: WriteBatch): void => keys.forEach((key) => batch.put('current', key, LARGE))
/** All but the last three. */
const change = (value: Uint8Array | null) => (batch: WriteBatch) => {
  for (const key of keys.slice(0, -3)) {
    if (value === null) batch.delete('current', key)
    else batch.put('current', key, value)
  }
}

/** What `read` answers, and how many large values have left the file or a slab for that. */
function metered<Result>(read: () => Result): { readonly result: Result; readonly values: number } {
  let values = 0
  const tableOf = Reflect.get(LmdbFile.prototype, 'tableOf')
  const [pages, slabs] = [vi.spyOn(LmdbView.prototype, 'fill'), vi.spyOn(Slab.prototype, 'read')]
  const count = (value: Uint8Array | undefined): void => void (values += Number((value?.length ?? 0) >= LARGE.length))
  vi.spyOn(LmdbFile.prototype, 'tableOf').mockImplementation(function (this: LmdbFile, name) {
    const table = tableOf.call(this, name)
    const getBinaryFast: typeof table.getBinaryFast = (key, options) => {
      const stored = table.getBinaryFast(key, options)
      count(stored)
      return stored
    }
    return new Proxy(table, {
      get: (_, property): unknown => (property === 'getBinaryFast' ? getBinaryFast : Reflect.get(table, property)),
    })
  })
  onTestFinished(() => void vi.restoreAllMocks())
  const result = read()
  for (const page of pages.mock.results) if (page.type === 'return') for (const { value } of page.value.entries) count(value)
  for (const slab of slabs.mock.results) if (slab.type === 'return') count(slab.value)
  return { result, values }
}

const LAYERS: Readonly<Record<string, (backend: LmdbBackend, changes: (batch: WriteBatch) => void) => Promise<void>>> = {
  'a memtable lies over the file': async (backend, changes) => {
    await backend.flush()
    backend.write(2, changes)
  },
  'a memtable lies over another one': async (backend, changes) => {
    backend.limitDurability(0)
    const batch = backend.begin(2)
    changes(batch)
    batch.commit()
  },
  'the change buffer lies over the table': async (backend, changes) => {
    await backend.flush()
    backend.write(2, changes)
    await backend.flush()
    expect(backend.bufferedChanges).toBeGreaterThan(KEYS / 2)
  },
}

describe.each(Object.entries(LAYERS))('where %s', (_, layer) => {
  async function changed(value: Uint8Array | null): Promise<TableReader> {
    const buffer = { ...SMALL_BUFFER, scatteredKeys: 0.5, mostDeletions: KEYS }
    const backend = await open(await newDirectory(), { threadChanges: 4, buffer, maxDelayMs: 3_600_000 })
    backend.write(1, putLarge)
    await layer(backend, change(value))
    return backend
  }

  it.each([
    ['deleted', null, keys.slice(-3, -1)],
    ['replaced', SMALL, keys.slice(0, -1)],
  ])('a page passes large values that were %s', async (_, value, expected) => {
    const tables = await changed(value)
    const { result, values } = metered(() => tables.page('current', EVERYTHING, KEYS, 1.5 * LARGE.length))
    expect(result.map(({ key }) => key)).toEqual(expected)
    expect(result.at(-1)?.value).toHaveLength(LARGE.length)
    expect(values).toBeLessThanOrEqual(4)
  })

  it('keys are counted with few of their values', async () => {
    const tables = await changed(null)
    const { result, values } = metered(() => tables.countSome('current', EVERYTHING, 4096))
    expect(result).toEqual({ keys: 3, rest: null })
    expect(values).toBeLessThan(KEYS / 10)
  })
})
