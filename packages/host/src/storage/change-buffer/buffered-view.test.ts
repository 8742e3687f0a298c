import type { TableReader } from '@balsa/kv'
import fc from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import type { LmdbBackend } from '../lmdb-backend.js'
import { damage, newDirectory, open, SMALL_BUFFER } from '../lmdb-backend.test-support.js'
import { breathe } from '../slice.js'

const KEYS = 300
const OPTIONS = { threadChanges: 4, largeUnitChanges: 400, buffer: SMALL_BUFFER, maxDelayMs: 3_600_000 }
const EVERYTHING = { from: '', to: null }

/** Some are the beginnings of others, and some are no text. */
const keyOf = (at: number): string => `k${100 + (at >> 2)}${['', '\0', '"', '\u00ff'][at & 3]}`
const textOf = (value: Uint8Array | undefined): string | undefined => value && Buffer.from(value).toString('latin1')
const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)

type Content = Map<string, string>
type Change = readonly [key: string, value: string | null]

function write(backend: LmdbBackend, content: Content, changes: readonly Change[]): void {
  backend.write(backend.appliedIndex + 1, (batch) => {
    for (const [key, value] of changes) {
      if (value === null) {
        batch.delete('current', key)
        content.delete(key)
      } else {
        batch.put('current', key, new Uint8Array(Buffer.from(value, 'latin1')))
        content.set(key, value)
      }
    }
  })
}

/** Every third key has its value in the buffer. */
async function filled(): Promise<{ directory: string; backend: LmdbBackend; content: Content }> {
  const directory = await newDirectory()
  const backend = await open(directory, OPTIONS)
  const content: Content = new Map()
  const all = numbers(KEYS).map((at): Change => [keyOf(at), 'old'])
  write(backend, content, all)
  await backend.flush()
  expect(backend.bufferedChanges).toBe(0)
  const some = numbers(KEYS / 3).map((at): Change => [keyOf(3 * at), `balance ${3 * at}: 100`])
  write(backend, content, some)
  await backend.flush()
  expect(backend.bufferedChanges).toBe(KEYS / 3)
  return { directory, backend, content }
}

interface Probe {
  readonly from: string
  readonly to: string | null
  readonly limit: number
}

function compare(reader: TableReader, content: Content, { from, to, limit }: Probe = { ...EVERYTHING, limit: 2 * KEYS }): void {
  const all = numbers(KEYS).map(keyOf)
  expect(all.filter((key) => textOf(reader.get('current', key)) !== content.get(key))).toEqual([])
  const keys = [...content.keys()].filter((key) => key >= from && (to === null || key < to)).sort()
  for (const reverse of [false, true]) {
    const first = (reverse ? keys.toReversed() : keys).slice(0, limit)
    expect(reader.keys('current', { from, to, reverse }, limit)).toEqual(first)
    const page = reader.page('current', { from, to, reverse }, limit)
    expect(page.map(({ value }) => textOf(value))).toEqual(first.map((key) => content.get(key)))
    const half = page.slice(0, Math.ceil(page.length / 2))
    const halfBytes = half.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
    if (half.length > 0) expect(reader.page('current', { from, to, reverse }, limit, halfBytes)).toHaveLength(half.length)
  }
  let counted = 0
  for (let next: string | null = from; next !== null; ) {
    const some = reader.countSome('current', { from: next, to }, limit)
    counted += some.keys
    next = some.rest
  }
  expect(counted).toBe(keys.length)
}

const key = fc.noBias(fc.nat(KEYS - 1)).map(keyOf)
const value = fc.oneof({ arbitrary: fc.string(), weight: 20 }, fc.constant('large'.repeat(1000)))
const changes: fc.Arbitrary<Change[]> = fc.oneof(
  { arbitrary: fc.array(fc.tuple(key, fc.option(value)), { maxLength: 60, size: 'max' }), weight: 16 },
  { arbitrary: fc.nat(KEYS - 20).map((from) => numbers(20).map((at): Change => [keyOf(from + at), null])), weight: 2 },
  // Neither of these can go through the thread.
  fc.tuple(key, value).map(([key, value]): Change[] => [key, key.padEnd(3000)].map((each) => [each, value])),
  fc.string().map((value) => numbers(401).map((at): Change => [keyOf(at), value])),
)
const step = fc.record({
  changes,
  probe: fc.record({ from: fc.oneof(fc.constant(''), key), to: fc.option(key), limit: fc.constantFrom(1, 2, 7, 40, 1000) }),
  after: fc.oneof({ arbitrary: fc.constant('nothing'), weight: 6 }, fc.constantFrom('restart', 'defragment')),
})

describe('tables with a change buffer', () => {
  it('read as a plain map does: while they are written, afterwards, and at every earlier moment', async () => {
    const property = fc.asyncProperty(fc.array(step, { minLength: 1, maxLength: 24, size: 'max' }), async (steps) => {
      const { directory, backend: first, content } = await filled()
      let backend = first
      let moments: { readonly reader: TableReader; readonly content: Content }[] = []
      for (const { changes, probe, after } of steps) {
        write(backend, content, changes)
        const flushed = backend.flush().then(() => true)
        while ((await Promise.race([flushed, breathe()])) !== true) compare(backend, content, probe)
        for (const moment of moments) compare(moment.reader, moment.content, probe)
        if (after === 'defragment') await backend.defragment()
        if (after === 'restart') {
          await backend.close({ flush: false })
          backend = await open(directory, OPTIONS)
          moments = []
        }
        compare(backend, content, probe)
        moments = [...moments.slice(-2), { reader: backend.snapshot(), content: new Map(content) }]
      }
      compare(backend, content)
      await backend.close()
    })
    await fc.assert(property, { numRuns: 12 })
  }, 120_000)

  it('go to another member with it, which empties it though nobody writes', async () => {
    const { backend, content } = await filled()
    const other = await open(await newDirectory(), { ...OPTIONS, maxDelayMs: 1 })
    const shared = await backend.transfer.share()
    const incoming = await other.transfer.receive(shared.index)
    await incoming.write(await shared.read(0, shared.sizeBytes))
    expect([await incoming.finish(), await other.transfer.adopt(shared.index)]).toEqual([true, true])
    expect(other.bufferedChanges).toBeGreaterThan(0)
    compare(other, content)
    await vi.waitUntil(() => other.bufferedChanges === 0, 20_000)
    compare(other, content)
  })

  it.each([
    { what: 'changes', limits: { mostChanges: 200, manyRuns: 100, mostRuns: 100 } },
    { what: 'runs', limits: { mostChanges: 1000, keysPerChange: 0.1, manyRuns: 2, mostRuns: 100 } },
  ])('hold more $what while they are sent, and as many as before soon afterwards', async ({ limits }) => {
    const { directory, backend: first, content } = await filled()
    await first.close()
    // No partition comes near to being full.
    const backend = await open(directory, { ...OPTIONS, buffer: { ...SMALL_BUFFER, mergedChanges: 120, ...limits } })
    const writeAgain = async (): Promise<number> => {
      const some = numbers(KEYS / 3).map((at): Change => [keyOf(3 * at), `at ${backend.appliedIndex}`])
      write(backend, content, some)
      await backend.flush()
      compare(backend, content)
      return backend.bufferedChanges
    }
    const shared = await backend.transfer.share()
    for (const expected of [200, 300, 400, 500, 600]) expect(await writeAgain()).toBe(expected)
    shared.close()
    expect(await writeAgain()).toSatisfy((changes: number) => changes > 500 && changes < 600)
    for (let round = 0; round < 14; round++) await writeAgain()
    expect(backend.bufferedChanges).toBeLessThanOrEqual(200)
  })

  it('let batches go on while all of it is merged', async () => {
    const { directory, backend: first, content } = await filled()
    await first.close()
    const backend = await open(directory, { ...OPTIONS, buffer: { ...SMALL_BUFFER, mergedChanges: 6 } })
    write(backend, content, [['long'.repeat(1000), 'needs an empty buffer']])
    const flushed = backend.flush()
    write(backend, content, [['a', 'waits behind it']])
    backend.begin(backend.appliedIndex + 1).commit()
    expect(backend.ready()).not.toBe(null)
    await backend.ready()
    expect([backend.ready(), backend.durableIndex]).toEqual([null, 2])
    await flushed
    compare(backend, content)
  })

  it('keep it over a few small memtables amid heavy load, and begin to empty it with the next', async () => {
    const { directory, backend: first, content } = await filled()
    await first.close()
    // Nothing is merged for being full.
    const backend = await open(directory, {
      ...OPTIONS,
      buffer: { ...SMALL_BUFFER, mostChanges: 1000, manyRuns: 100, mostRuns: 100, mergedChanges: 1000 },
    })
    const buffered: number[] = []
    for (const changes of [KEYS / 3, 1, 1, 1, 1]) {
      write(
        backend,
        content,
        numbers(changes).map((at): Change => [keyOf(3 * at), 'new']),
      )
      await backend.flush()
      buffered.push(backend.bufferedChanges)
    }
    const most: unknown = expect.toSatisfy((changes: number) => changes > 150)
    expect(buffered).toEqual([200, most, most, most, 0])
    compare(backend, content)
  })

  it('empty it after a restart, stay at their index, and give its pages back', async () => {
    const { directory, backend, content } = await filled()
    const { usedBytes } = backend
    await backend.close()
    const again = await open(directory, { ...OPTIONS, maxDelayMs: 1 })
    await vi.waitUntil(() => again.bufferedChanges === 0, 20_000)
    await again.flush()
    compare(again, content)
    expect([again.appliedIndex, again.durableIndex]).toEqual([2, 2])
    expect(again.usedBytes).toBeLessThan(usedBytes)
  })
})

describe('damage in the change buffer', () => {
  const CORRUPT = expect.objectContaining({ code: 'CORRUPT', message: expect.stringMatching(/state-\d+\.mdb.*change buffer/) })
  const damaged = async (text: string): Promise<LmdbBackend> => {
    const { directory, backend } = await filled()
    await backend.close()
    const running = await open(directory, OPTIONS)
    await damage(directory, text)
    return running
  }
  const reads: Record<'get' | 'page' | 'count', (backend: LmdbBackend) => unknown> = {
    get: (backend) => backend.get('current', keyOf(0)),
    page: (backend) => backend.page('current', EVERYTHING, 10),
    count: (backend) => backend.countSome('current', EVERYTHING, 10),
  }

  describe.each([
    ['balance 0: 100', ['get', 'page', 'count']],
    ['0/block/', ['get', 'page', 'count']],
    ['0/hashes/', ['get']],
    ['0/order/', ['page', 'count']],
  ] as const)('of "%s"', (text, needing) => {
    it.each(needing)('ends the backend at a %s: the table has an older value', async (read) => {
      const backend = await damaged(text)
      expect(() => reads[read](backend)).toThrow(CORRUPT)
      expect(await backend.failed).toEqual(CORRUPT)
    })
  })

  it('is not merged into the table', async () => {
    const backend = await damaged('balance 0: 100')
    backend.write(backend.appliedIndex, () => undefined)
    await expect(backend.flush()).rejects.toEqual(CORRUPT)
  })

  it.each(['"runs":1', 'directory'])('of its directory (%s) is not taken for an empty buffer', async (text) => {
    const { directory, backend } = await filled()
    await backend.close()
    await damage(directory, text)
    await expect(open(directory)).rejects.toMatchObject({ code: 'CORRUPT', message: expect.stringContaining('changeBuffer') })
  })
})
