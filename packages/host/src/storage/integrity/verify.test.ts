import { closeSync, openSync, readFileSync, writeFileSync, writeSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { TABLES } from '@balsa/kv'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { withChecksum } from '../lmdb/checksum.js'
import { openEngine } from '../lmdb/engine.js'
import { engineOptions } from '../lmdb/environment.js'
import { readKey, writeKey } from '../lmdb/key-encoder.js'
import { DATABASE_OPTIONS, STATE } from '../lmdb/schema.js'
import type { LmdbBackend } from '../lmdb-backend.js'
import { damage, dataFileIn, newDirectory, open, SMALL_BUFFER } from '../lmdb-backend.test-support.js'
import { DIGESTS_KEY, FILE_FORMAT } from './digests.js'
import { META_BYTES, NodeKind, PAGE_HEAD, PageKind, RawPage, readTree, type Tree, u64 } from './page-format.js'
import { RawFile } from './raw-file.js'
import { LmdbFile } from '../lmdb/lmdb-file.js'
import { Unit } from '../memtable/memtable.js'

const SEED = Number(process.env['BALSA_DAMAGE_SEED'] ?? 1)
const ROUNDS = Number(process.env['BALSA_DAMAGE_ROUNDS'] ?? 2)
const CORRUPT = { code: 'CORRUPT' }
const keyOf = (at: number): string => `key${String(at).padStart(4, '0')}`

/** Has every kind of page: large values, long keys, a change buffer and free pages. */
async function filled(): Promise<{ readonly directory: string; readonly path: string; readonly backend: LmdbBackend }> {
  const directory = await newDirectory()
  const backend = await open(directory, { threadChanges: 1, buffer: SMALL_BUFFER, maxDelayMs: 3_600_000 })
  backend.write(1, (batch) => {
    for (let at = 0; at < 300; at++) batch.put('current', keyOf(at), Buffer.from(`value ${at};`.padEnd(60)))
    for (let at = 0; at < 3; at++) batch.put('history', keyOf(at), new Uint8Array(20_000).fill(at + 1))
    for (let at = 0; at < 12; at++) batch.put('past', `${'k'.repeat(3500 + 300 * at)}${at}`, Uint8Array.of(at))
  })
  await backend.flush()
  backend.write(2, (batch) => {
    for (let at = 0; at < 300; at += 5) batch.put('current', keyOf(at), Buffer.from('changed'))
  })
  await backend.flush()
  expect(backend.bufferedChanges).toBeGreaterThan(0)
  return { directory, path: await dataFileIn(directory), backend }
}

/** Read both by range and by key. */
const contentOf = (backend: LmdbBackend): string =>
  TABLES.flatMap((table) =>
    backend
      .keys(table, { from: '', to: null }, 10_000)
      .map((key) => `${backend.appliedIndex} ${table} ${key} ${Buffer.from(backend.get(table, key) ?? []).toString('latin1')}`),
  ).join('\n')

/** Page numbers by kind, such as "current leaf". */
function pagesOf(path: string): { readonly pageBytes: number; readonly kinds: Map<string, number[]> } {
  const descriptor = openSync(path, 'r')
  const file = new RawFile(path, descriptor)
  const { pageBytes, transaction, main, free, lastPage } = file.meta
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
  walk(free)
  closeSync(descriptor)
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

/** Returns false if the store refuses to open. Otherwise the damage must be harmless, also to later writes. */
async function survives(directory: string, expected: string): Promise<boolean> {
  const backend = await open(directory).catch((error: unknown) => {
    expect(error).toMatchObject(CORRUPT)
    return undefined
  })
  if (backend === undefined) return false
  expect(contentOf(backend) === expected).toBe(true)
  await backend.close({ flush: false })
  const file = LmdbFile.open({ path: await dataFileIn(directory), noSync: true })
  const unit = new Unit(3)
  for (const table of ['history', 'past', 'leases'] as const)
    for (let at = 0; at < 40; at++) unit.add(table, keyOf(at), new Uint8Array(500))
  await file.append(unit, 3)
  await file.verify()
  await file.close()
  return true
}

it('damage to any kind of page is either harmless or refused as CORRUPT', { timeout: 600_000 }, async () => {
  const { directory, path, backend } = await filled()
  const expected = contentOf(backend)
  await backend.close()
  const [pristine, { pageBytes, kinds }] = [readFileSync(path), pagesOf(path)]
  const needed = ['catalog leaf', 'state leaf', 'free list leaf', 'current branch', 'longKeys leaf', 'changeBuffer leaf', 'overflow tail']
  expect([...kinds.keys()]).toEqual(expect.arrayContaining(needed))
  const numbers = fc.sample(fc.noBias(fc.nat()), { seed: SEED, numRuns: 1000 * ROUNDS })
  const draw: Draw = (below) => (numbers.pop() as number) % below
  const refused = new Set<string>()
  for (const [kind, pages] of kinds) {
    for (const [name, fault] of Array.from({ length: ROUNDS }, () => Object.entries(FAULTS)).flat()) {
      const [bytes, number] = [Buffer.from(pristine), pages[draw(pages.length)] ?? 0]
      fault(bytes.subarray(number * pageBytes, (number + 1) * pageBytes), draw, pristine)
      writeFileSync(path, bytes, { flag: 'r+' })
      const isHarmless = await survives(directory, expected).catch((cause: unknown) => {
        throw new Error(`${name} of page ${number} (${kind}); replay: BALSA_DAMAGE_SEED=${SEED} BALSA_DAMAGE_ROUNDS=${ROUNDS}`, { cause })
      })
      if (!isHarmless) refused.add(kind)
    }
  }
  expect([...kinds.keys()].filter((kind) => kind !== 'unused' && !refused.has(kind))).toEqual([])
})

it('a wrong transaction number in a meta page never selects the previous state', async () => {
  const { directory, path, backend } = await filled()
  await backend.close()
  const [pristine, { pageBytes }] = [readFileSync(path), pagesOf(path)]
  for (const at of [META_BYTES - 8, pageBytes + META_BYTES - 8]) {
    for (const change of [-2, -1, 1, 2]) {
      const bytes = Buffer.from(pristine)
      bytes.writeUInt32LE(bytes.readUInt32LE(at) + change, at)
      writeFileSync(path, bytes)
      await expect(open(directory)).rejects.toMatchObject(CORRUPT)
    }
  }
})

it('the digest reveals a lost write, which leaves an older page with valid checksums', async () => {
  const directory = await newDirectory()
  const backend = await open(directory)
  const path = await dataFileIn(directory)
  const versions = new Map<number, Buffer>()
  for (let index = 1; index < 100; index++) {
    backend.write(index, (batch) => batch.put('current', 'key', Uint8Array.of(index)))
    await backend.flush()
    const { kinds, pageBytes } = pagesOf(path)
    const position = pageBytes * (kinds.get('current leaf')?.[0] as number)
    const older = versions.get(position)
    versions.set(position, readFileSync(path).subarray(position, position + pageBytes))
    if (older === undefined) continue
    const descriptor = openSync(path, 'r+')
    writeSync(descriptor, older, 0, pageBytes, position)
    closeSync(descriptor)
    break
  }
  await backend.close()
  await expect(open(directory)).rejects.toThrow('table "current" does not match its digest')
})

it('verifies while the writer thread commits', async () => {
  const { backend } = await filled()
  for (let index = 3; index < 12; index++) {
    backend.write(index, (batch) => {
      for (let at = index; at < 300; at += index) batch.put('current', keyOf(at), new Uint8Array(40 * index))
    })
    const flushed = backend.flush()
    for (let pass = 0; pass < 5; pass++) await expect(backend.verify()).resolves.toBeUndefined()
    await flushed
  }
})

/** Returns whether a new member accepts the bytes. */
async function receive(bytes: Uint8Array, directory: string): Promise<boolean> {
  const incoming = await (await open(directory)).transfer.receive(2)
  await incoming.write(bytes)
  return incoming.finish()
}

describe('damage does not spread', () => {
  const copies: Record<string, (backend: LmdbBackend) => Promise<unknown> | undefined> = {
    'state transfer': (backend) => backend.transfer.share(),
    defragmentation: (backend) => backend.defragment(),
    snapshot: (backend) => backend.snapshot().verify?.(),
  }
  it.each(Object.entries(copies))('through a %s', async (_, copy) => {
    const { directory, backend } = await filled()
    await damage(directory, 'key0151')
    await expect(copy(backend)).rejects.toMatchObject(CORRUPT)
    expect(await backend.failed).toMatchObject(CORRUPT)
  })

  it('when it arises during a transfer: the receiver rejects the file and the sender checks its own', async () => {
    const { directory, backend } = await filled()
    const shared = await backend.transfer.share()
    await damage(directory, 'value 151;')
    expect(await receive(await shared.read(0, shared.sizeBytes), await newDirectory())).toBe(false)
    await expect(shared.read(0, 4096)).rejects.toMatchObject(CORRUPT)
  })
})

it('a newer file format is refused as NEWER_VERSION, at start and when received, and stays unchanged', async () => {
  const { directory, path, backend } = await filled()
  await backend.close()
  const keyEncoder = { readKey, writeKey }
  const root = openEngine({ ...engineOptions(path, false), keyEncoder })
  const state = root.openDB({ ...DATABASE_OPTIONS, keyEncoder, name: STATE, useVersions: true })
  await state.put(DIGESTS_KEY, withChecksum(DIGESTS_KEY, Uint8Array.of(FILE_FORMAT + 1, 0, 0, 0)), 1)
  await root.openDB({ ...DATABASE_OPTIONS, keyEncoder, name: 'current' }).put('key', Buffer.from('in another encoding'))
  await root.close()
  const [bytes, receiver] = [readFileSync(path), await newDirectory()]
  const newer = { code: 'NEWER_VERSION', message: expect.stringContaining('written by a newer version') }
  await expect(open(directory)).rejects.toMatchObject(newer)
  await expect(receive(bytes, receiver)).rejects.toMatchObject(newer)
  expect(readFileSync(path).equals(bytes)).toBe(true)
  expect((await readdir(receiver)).filter((name) => name.endsWith('.mdb'))).toHaveLength(1)
})

it('a received file with a newer table format is refused as NEWER_VERSION', async () => {
  const { path, backend } = await filled()
  backend.write(2, (batch) => batch.put('meta', 'machine', Uint8Array.of(200)))
  await backend.close()
  await expect(receive(readFileSync(path), await newDirectory())).rejects.toMatchObject({ code: 'NEWER_VERSION' })
})

it('a snapshot verifies its own pages, also after the store has replaced them', async () => {
  const directory = await newDirectory()
  const backend = await open(directory)
  backend.write(1, (batch) => batch.put('current', 'key', Buffer.from('old value')))
  await backend.flush()
  const snapshot = backend.snapshot()
  await snapshot.verify?.()
  backend.write(2, (batch) => batch.put('current', 'key', Buffer.from('new value')))
  await backend.flush()
  await damage(directory, 'old value')
  await backend.verify()
  await expect(snapshot.verify?.()).rejects.toMatchObject(CORRUPT)
})
