import { asIndex, asTerm } from '@balsa/raft'
import { afterEach, describe, expect, it, vi } from 'vitest'
import type { CountedKeys, Table, TableRange } from '../backend/backend.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { encodeCommand } from '../model/command.js'
import type { ScanQuery } from '../model/kv-queries.js'
import { KvStateMachine } from '../machine/kv-state-machine.js'
import { PLAIN_RANGE, type RangeRequest } from '../model/key-range.js'
import { VersionReader } from './reader.js'
import type { KeyEntry } from '../model/key-record.js'

const KEYS = 1000
const PAGE = 100
const bytes = (text: string): Uint8Array => Uint8Array.from(text, (character) => character.charCodeAt(0))

class Counting extends MemoryBackend {
  counted = 0

  override countSome(table: Table, range: TableRange, limit: number): CountedKeys {
    const some = super.countSome(table, range, limit)
    this.counted += some.keys
    return some
  }
}

class Store {
  readonly backend = new Counting()
  readonly #machine = new KvStateMachine({ backend: this.backend })

  put(name: string): void {
    const index = asIndex(this.#machine.appliedIndex + 1)
    const command = encodeCommand({ type: 'put', stamp: null, key: bytes(name), value: bytes(name) })
    this.#machine.applyAtOnce([{ index, term: asTerm(1), timeMs: 1, command }])
  }

  async read(request: Partial<RangeRequest>, visit?: ScanQuery['visit']) {
    const { result, revision } = await this.#machine.scan({
      type: 'scan',
      request: { ...PLAIN_RANGE, key: bytes('k'), rangeEnd: bytes('l'), ...request },
      maxBytes: Number.POSITIVE_INFINITY,
      ...(visit === undefined ? {} : { visit }),
    })
    if (result === null) throw new Error('refused')
    return { ...result, revision }
  }
}

afterEach(() => void vi.restoreAllMocks())

describe('a range that is read page by page', () => {
  it.each(['returned', 'visited'])('counts a paged range only once despite concurrent writes, when its keys are %s', async (way) => {
    const store = new Store()
    for (let at = 0; at < KEYS; at++) store.put(`k${String(at).padStart(4, '0')}`)
    // At an old revision keys are counted by reading them.
    const pages = vi.spyOn(VersionReader.prototype, 'page')
    const counts: (number | null)[] = []
    let key = bytes('k')
    let revision = 0
    for (let isLast = false; !isLast;) {
      const visited: KeyEntry[] = []
      const page = await store.read({ key, revision, limit: PAGE }, way === 'visited' ? (found) => visited.push(...found) : undefined)
      counts.push(page.count)
      revision ||= page.revision
      key = bytes(`${[...page.entries, ...visited].at(-1)?.key}\0`)
      isLast = !page.more
      store.put(`k0000-${counts.length}`)
    }
    expect(counts).toEqual(Array.from({ length: KEYS / PAGE }, (_, at) => KEYS - at * PAGE))
    expect(store.backend.counted).toBeLessThan(KEYS)
    const read = pages.mock.results.flatMap(({ value }): unknown => value).length
    expect(read).toBeGreaterThanOrEqual(KEYS)
    expect(read).toBeLessThan(2 * KEYS)
    // Other revisions and ranges are counted separately.
    expect((await store.read({ limit: PAGE })).count).toBe(KEYS + KEYS / PAGE)
    expect((await store.read({ revision, countOnly: true })).count).toBe(KEYS)
    expect((await store.read({ revision, rangeEnd: bytes('k0500'), limit: 1 })).count).toBe(500)
  })

  it("does not derive the next page's count from a descending, sorted or filtered page", async () => {
    const store = new Store()
    for (let at = 0; at < 9; at++) store.put(`k${at}`)
    await store.read({ limit: 2, descending: true })
    await store.read({ limit: 2, sortTarget: 'modRevision', descending: true })
    await store.read({ limit: 1, minModRevision: 4 })
    for (let at = 0; at < 9; at++) expect((await store.read({ key: bytes(`k${at}\0`), limit: 1 })).count).toBe(8 - at)
  })
})
