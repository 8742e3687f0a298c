/**
 * The StatePatcher of a data file. It reads pages directly, because LMDB must not open a damaged file. A request lists u8 table | key, and
 * an answer lists stored values with their checksums. Values are overwritten in place: a torn write leaves damage, which the verification
 * at the next start finds again.
 */
import { type FileHandle, open } from 'node:fs/promises'
import { TABLES } from '@balsa/kv'
import { ByteReader, ByteWriter, isDamage, type StateDamage, type StatePatcher } from '@balsa/raft'
import { NodeFileSystem } from '../../fs/node-file-system.js'
import { CurrentFile } from '../current-file.js'
import { CHECKSUM_BYTES, checkedValue } from '../lmdb/checksum.js'
import { Slice } from '../slice.js'
import { NodeKind, PAGE_HEAD, type RawPage, readTree, type Tree, u64 } from './page-format.js'
import { RawFile } from './raw-file.js'
import { entriesWithPrefix, TreeWalk } from './tree-walk.js'

/** For one round; further damage is found after the next verification. */
const MAX_VALUES = 256
const MAX_ANSWER_BYTES = 4 * 1024 * 1024

interface DamagedValue {
  readonly table: number
  readonly key: string
  readonly path: string
  readonly position: number
  readonly stored: Buffer
}

export class ValuePatcher implements StatePatcher {
  readonly #fileSystem = new NodeFileSystem()
  readonly #directory: string

  constructor(dataDir: string) {
    this.#directory = `${dataDir}/tables`
  }

  /** `canPatch` tells whether `patch` would restore anything. */
  async findDamage(): Promise<(StateDamage & { canPatch(answers: readonly Uint8Array[]): boolean }) | null> {
    const damaged: DamagedValue[] = []
    await this.#read(async (file, trees) => {
      const slice = new Slice()
      for (const [table, tree] of trees) {
        for (const leaf of new TreeWalk(file, tree).leaves()) {
          damaged.push(...damagedValues(file, table, leaf))
          if (damaged.length >= MAX_VALUES) return
          if (slice.isOver) await slice.next()
        }
      }
    })
    if (damaged.length === 0) return null
    const request = new ByteWriter()
    for (const { table, key } of damaged) {
      request.u8(table)
      request.string(key)
    }
    return {
      request: request.take(),
      canPatch: (answers) => restored(damaged, answers).length > 0,
      patch: (answers) => this.#write(restored(damaged, answers)),
    }
  }

  async copiesFor(request: Uint8Array): Promise<Uint8Array> {
    const [reader, answer] = [new ByteReader(request, 'value request'), new ByteWriter()]
    await this.#read((file, trees) => {
      for (let count = 0; count < MAX_VALUES && reader.remaining > 0 && answer.length < MAX_ANSWER_BYTES; count++) {
        const [tree, key] = [trees.get(reader.u8('table')), reader.string('key')]
        const [leaf] = entriesWithPrefix(file, tree?.root ?? null, tree?.depth ?? 0, key)
        if (leaf?.key === key) answer.bytes(file.value(leaf))
      }
    })
    return answer.take()
  }

  /** Stops quietly at structural damage, or at a page that a running store has reused. */
  async #read(visit: (file: RawFile, trees: ReadonlyMap<number, Tree>) => void | Promise<void>): Promise<void> {
    if (!(await this.#fileSystem.exists(this.#directory))) return
    let handle: FileHandle | undefined
    try {
      const files = new CurrentFile(this.#fileSystem, this.#directory)
      const { current } = await files.inspect()
      if (current === null) return
      handle = await open(files.path(current))
      const file = new RawFile(files.path(current), handle.fd)
      await visit(file, tableTrees(file))
    } catch (error) {
      if (!isDamage(error) && !(error instanceof RangeError)) throw error
    } finally {
      await handle?.close()
    }
  }

  async #write(values: readonly DamagedValue[]): Promise<boolean> {
    const [first] = values
    if (first === undefined) return false
    const handle = await this.#fileSystem.open(first.path, 'readwrite')
    try {
      for (const { position, stored } of values) handle.write(position, stored)
      await handle.datasync()
      return true
    } finally {
      await handle.close()
    }
  }
}

function tableTrees(file: RawFile): Map<number, Tree> {
  const trees = new Map<number, Tree>()
  for (const leaf of new TreeWalk(file, file.meta.main).leaves()) {
    for (let at = 0; at < leaf.count; at++) {
      const { key, view, keyEnd } = leaf.select(at)
      const table = TABLES.findIndex((name) => key === `${name}\0`)
      if (table >= 0) trees.set(table, readTree(key.slice(0, -1), view, keyEnd))
    }
  }
  return trees
}

function* damagedValues(file: RawFile, table: number, leaf: RawPage): Generator<DamagedValue> {
  const { pageBytes } = file.meta
  for (let at = 0; at < leaf.count; at++) {
    const { key, keyEnd, nodeKind, view } = leaf.select(at)
    const stored = file.value(leaf)
    // The marker of a long key has no value.
    if (stored.length === 0 || checkedValue(key, stored) !== null) continue
    const position = nodeKind === NodeKind.overflow ? u64(view, keyEnd) * pageBytes + PAGE_HEAD : leaf.number * pageBytes + keyEnd
    yield { table, key, path: file.path, position, stored: Buffer.from(stored) }
  }
}

/** The damaged values that have a matching copy, with that copy as `stored`. */
function restored(damaged: readonly DamagedValue[], answers: readonly Uint8Array[]): DamagedValue[] {
  const copies: Buffer[] = []
  for (const answer of answers) {
    for (const reader = new ByteReader(answer, 'value answer'); reader.remaining > 0; ) copies.push(Buffer.from(reader.bytes('value')))
  }
  return damaged.flatMap((value) => {
    const stored = copies.find((copy) => isOriginal(value, copy))
    return stored === undefined ? [] : [{ ...value, stored }]
  })
}

function isOriginal({ key, stored }: DamagedValue, copy: Buffer): boolean {
  const agree = (from: number, to?: number): boolean => copy.subarray(from, to).equals(stored.subarray(from, to))
  return copy.length === stored.length && (agree(-CHECKSUM_BYTES) || agree(0, -CHECKSUM_BYTES)) && checkedValue(key, copy) !== null
}
