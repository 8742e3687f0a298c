import { MemoryBackend } from '@balsa/machine/internal'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { digestOf, fixture, OLD_FILE, oldDisk } from '../../storage/disk-backend.test-support.js'
import { withChecksum } from './checksum.js'
import { LmdbReader } from './lmdb-reader.js'
import { META_BYTES, NodeKind, PAGE_HEAD, PageKind, RawPage, readTree, type Tree, u64 } from './page-format.js'

const SEED = Number(process.env['BALSA_DAMAGE_SEED'] ?? 1)
const ROUNDS = Number(process.env['BALSA_DAMAGE_ROUNDS'] ?? 2)
const CORRUPT = { code: 'CORRUPT' }
const { bytes: pristine, digest } = fixture('buffered')

const readerOf = async (bytes: Uint8Array): Promise<LmdbReader> => LmdbReader.open(await oldDisk(bytes), `/data/tables/${OLD_FILE}`)

async function imported(bytes: Uint8Array): Promise<string> {
  const [reader, backend] = [await readerOf(bytes), new MemoryBackend()]
  await reader.verify()
  await reader.copyTo(backend)
  return digestOf(backend)
}

it.each([
  ['buffered', 'changeBuffer'],
  ['staged-uncommitted', 'staged'],
  ['staged-committed', 'staged'],
])('reads the same contents as release 0.2.0 from the file "%s"', async (name, pending) => {
  const expected = fixture(name)
  expect((await readerOf(expected.bytes)).check.tree(pending).entries).toBeGreaterThan(0)
  expect(await imported(expected.bytes)).toBe(expected.digest)
})

/** Page numbers by kind, such as "current leaf". */
function pagesOf({ file }: LmdbReader): { readonly pageBytes: number; readonly kinds: Map<string, number[]> } {
  const { pageBytes, transaction, main, lastPage } = file.meta
  const kinds = new Map<string, number[]>()
  const add = (kind: string, number: number): unknown => kinds.set(kind, [...(kinds.get(kind) ?? []), number])
  const walk = ({ name, root, depth }: Pick<Tree, 'name' | 'root' | 'depth'>): void => {
    if (root === null) return
    const kind = depth === 1 ? 'leaf' : 'branch'
    add(`${name} ${kind}`, root)
    const page = file.readPage(root, PageKind[kind], transaction, new RawPage(pageBytes))
    for (let at = 0; at < page.count; at++) {
      const { child, nodeKind, key, view, keyEnd } = page.select(at)
      if (depth > 1) walk({ name, root: child, depth: depth - 1 })
      else if (nodeKind === NodeKind.tree) walk(readTree(key.slice(0, -1), view, keyEnd))
      else if (nodeKind === NodeKind.overflow)
        for (let next = 0; next < u64(view, keyEnd + 16); next++) add(next === 0 ? 'overflow' : 'overflow tail', u64(view, keyEnd) + next)
    }
  }
  walk(main)
  add('newest meta', transaction % 2)
  add('older meta', 1 - (transaction % 2))
  const used = new Set([...kinds.values()].flat())
  for (let number = 0; number <= lastPage; number++) if (!used.has(number)) add('unused', number)
  return { pageBytes, kinds }
}

type Draw = (below: number) => number

function flip(page: Buffer, at: number, draw: Draw): void {
  page[at % page.length] = page.readUInt8(at % page.length) ^ (1 << draw(8))
}

const anyNode = (page: Buffer, draw: Draw): number =>
  PAGE_HEAD + page.readUInt16LE(PAGE_HEAD + 2 * draw(Math.min(200, page.readUInt16LE(20) >> 1) || 1))

const FAULTS: Record<string, (page: Buffer, draw: Draw, file: Buffer) => unknown> = {
  'bit in the header': (page, draw) => flip(page, draw(PAGE_HEAD), draw),
  'bit in the entry count': (page, draw) => flip(page, 20, draw),
  'bit in the offsets or meta fields': (page, draw) => flip(page, PAGE_HEAD + draw(META_BYTES - PAGE_HEAD), draw),
  'bit in a node header': (page, draw) => flip(page, anyNode(page, draw) + draw(8), draw),
  'bit in a key': (page, draw) => flip(page, anyNode(page, draw) + 8 + draw(7), draw),
  'bit in a value': (page, draw) => flip(page, anyNode(page, draw) + 15 + draw(48), draw),
  'zeroed sector': (page, draw) => page.subarray(512 * draw(page.length / 512)).fill(0, 0, 512),
  'misdirected write': (page, draw, file) => file.copy(page, 0, page.length * draw(file.length / page.length)),
}

it('either reads the right contents or throws CORRUPT when any kind of page is corrupted', { timeout: 600_000 }, async () => {
  const { pageBytes, kinds } = pagesOf(await readerOf(pristine))
  const needed = ['catalog leaf', 'state leaf', 'current branch', 'longKeys leaf', 'changeBuffer leaf', 'overflow tail']
  expect([...kinds.keys()]).toEqual(expect.arrayContaining(needed))
  const numbers = await fc.sample(fc.noBias(fc.nat()), { seed: SEED, numRuns: 2000 * ROUNDS })
  const draw: Draw = (below) => (numbers.pop() as number) % below
  const refused = new Set<string>()
  for (const [kind, pages] of kinds) {
    for (const [name, fault] of Array.from({ length: ROUNDS }, () => Object.entries(FAULTS)).flat()) {
      const [bytes, number] = [Buffer.from(pristine), pages[draw(pages.length)] ?? 0]
      fault(bytes.subarray(number * pageBytes, (number + 1) * pageBytes), draw, pristine)
      const outcome: unknown = await imported(bytes).catch((error: { code?: string }) => error.code)
      const replay = `${name} of page ${number} (${kind}); replay: BALSA_DAMAGE_SEED=${SEED} BALSA_DAMAGE_ROUNDS=${ROUNDS}`
      expect([digest, 'CORRUPT'], replay).toContain(outcome)
      if (outcome !== digest) refused.add(kind)
    }
  }
  expect([...kinds.keys()].filter((kind) => kind !== 'unused' && !refused.has(kind))).toEqual([])
})

it('a wrong transaction number in a meta page is reported as CORRUPT, instead of selecting the previous state', async () => {
  for (const at of [META_BYTES - 8, 4096 + META_BYTES - 8]) {
    for (const change of [-2, -1, 1, 2]) {
      const bytes = Buffer.from(pristine)
      bytes.writeUInt32LE(bytes.readUInt32LE(at) + change, at)
      await expect(imported(bytes)).rejects.toMatchObject(CORRUPT)
    }
  }
})

it('detects a lost write by the digest, although the old value has a valid checksum', async () => {
  const bytes = Buffer.from(pristine)
  const older = withChecksum('key0302', Buffer.from('older'.padEnd(60)))
  while (bytes.includes('value 151;')) bytes.set(older, bytes.indexOf('value 151;'))
  await expect(imported(bytes)).rejects.toThrow('table "current" does not match its digest')
})

it.each([0, 100, 8192, 100_000])('a file that is truncated to %d bytes is refused', async (length) => {
  await expect(imported(pristine.subarray(0, length))).rejects.toMatchObject(CORRUPT)
})

it('reports a corrupt value and reads the others during a salvage', async () => {
  const reader = await readerOf(Buffer.from(pristine.toString('latin1').replaceAll('large 1;', 'large 9;'), 'latin1'))
  await reader.verify(undefined, { toleratesBadValues: true })
  expect([...reader.scan('history')].slice(1)).toMatchObject([
    { key: 'key0000' },
    { lost: { from: 'key0001', keys: 1 } },
    { key: 'key0002' },
  ])
})
