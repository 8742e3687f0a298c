import { storedClusterVersion, type Table, TABLES } from '@balsa/machine/internal'
import { crc32 } from '../../runtime/crc32.js'
import { CHECKSUM_BYTES, checkedValue, fnv1aOfBytes, murmur3 } from './checksum.js'
import { newerFormat } from './lmdb-errors.js'
import { MARKER_END, keySpaceAfter, TAG_BYTES, WHOLE_KEY_BYTES } from './long-keys.js'
import { BUFFERED_TABLE, CHANGE_BUFFER, DATABASES, decodeState, type FileState, LONG_KEYS, STAGED, STATE, STATE_KEY } from './schema.js'
import { addTo, checksumOf, DIGESTS_KEY, type Digests, decodeDigests, FILE_FORMAT, formatOf } from './digests.js'
import { NodeKind, type RawPage, readTree, TREE_BYTES, type Tree, viewOf } from './page-format.js'
import type { RawFile } from './raw-file.js'
import { entriesWithPrefix, TreeWalk } from './tree-walk.js'

/** The LMDB library prefixes each value in `state` with a version number of this size, and sets HAS_VERSIONS on that database. */
const VERSION_BYTES = 8
const HAS_VERSIONS = 0x100

export interface FileContents {
  readonly appliedIndex: number
  /** The number of entries in all databases, including history and sessions. */
  readonly entries: number
  /** The size without free space. */
  readonly bytes: number
  /** Recomputed digests if the stored ones are stale because Balsa 0.1.0 wrote the file last; otherwise null. */
  readonly rebuiltDigests: Digests | null
}

type Steps<Result = void> = Generator<void, Result>

/** Verifies all tables of an LMDB file in one pass. Throws CORRUPT or NEWER_VERSION. */
export class FileCheck {
  totalBytes = 0
  readonly state: FileState
  readonly #digests: Uint8Array | undefined
  readonly #file: RawFile
  readonly #trees = new Map<string, Tree>()
  readonly #sums = new Int32Array(DATABASES.length)
  /** The number of entries in the long-keys table that have not yet been reached from another table (long-keys.ts). It must end at 0. */
  #unreached = 0
  #toleratesBadValues = false

  /** Reads only the catalog and the state records. */
  constructor(file: RawFile) {
    this.#file = file
    this.#readCatalog()
    const records = this.#readState()
    const stored = records.get(DIGESTS_KEY)
    if (stored !== undefined && formatOf(stored) > FILE_FORMAT) throw newerFormat(file.path, `data file format ${formatOf(stored)}`)
    this.#digests = stored
    this.state = decodeState(records.get(STATE_KEY))
  }

  /** Runs the check, yielding after each page or large value. With `toleratesBadValues`, the caller must verify the tables' values. */
  *run(toleratesBadValues: boolean): Steps<FileContents> {
    this.#toleratesBadValues = toleratesBadValues
    const entries = DATABASES.reduce((sum, name) => sum + this.tree(name).entries, 0)
    if (this.#trees.size > DATABASES.length + 1) throw newerFormat(this.#file.path, 'unknown tables')
    // Check the long-keys table first, because entries of the other tables point into it.
    for (const name of [LONG_KEYS, STAGED, CHANGE_BUFFER, ...TABLES]) yield* this.#checkDatabase(name)
    if (this.#unreached !== 0) this.#file.fail(`${this.#unreached} long keys cannot be reached`)
    const { appliedIndex, unit } = this.state
    const found = { unit, bufferEntries: this.tree(CHANGE_BUFFER).entries, sums: this.#sums }
    const isCurrent = this.#compare(decodeDigests(this.#digests), found)
    // Throws if the state machine's own records are from a newer release.
    if (!toleratesBadValues) storedClusterVersion({ get: (table, key) => this.#get(table, key) })
    return { appliedIndex, entries, bytes: this.totalBytes, rebuiltDigests: isCurrent ? null : found }
  }

  tree(name: string): Tree {
    return this.#trees.get(`${name}\0`) ?? this.#file.fail(`table "${name}" is missing`)
  }

  /** Looks up a short key in a table that has been checked and has no change buffer. */
  #get(table: Table, key: string): Uint8Array | undefined {
    const { root, depth } = this.tree(table)
    const [leaf] = entriesWithPrefix(this.#file, root, depth, key)
    return leaf?.key === key ? new Uint8Array(this.#file.value(leaf).subarray(0, -CHECKSUM_BYTES)) : undefined
  }

  #readCatalog(): void {
    const { main, transaction, pageBytes } = this.#file.meta
    let newest = 0
    for (const leaf of new TreeWalk(this.#file, main).leaves()) {
      newest = Math.max(newest, leaf.transaction)
      for (let at = 0; at < leaf.count; at++) {
        const { key, view, keyEnd, valueBytes } = leaf.select(at)
        // Drop the zero byte that ends each name.
        const tree = readTree(key.slice(0, -1), view, keyEnd)
        if (valueBytes !== TREE_BYTES || tree.flags !== (tree.name === STATE ? HAS_VERSIONS : 0))
          this.#file.fail(`page ${leaf.number} has an invalid table description`)
        this.#trees.set(key, tree)
        this.totalBytes += pageBytes * (tree.branchPages + tree.leafPages + tree.overflowPages)
      }
    }
    // Every commit rewrites the catalog, so its newest page must be from the meta page's transaction.
    if (newest !== transaction || main.flags !== 0) this.#file.fail('the table catalog does not match the meta page')
  }

  #readState(): Map<string, Uint8Array> {
    const records = new Map<string, Uint8Array>()
    for (const leaf of new TreeWalk(this.#file, this.tree(STATE)).leaves()) {
      for (let at = 0; at < leaf.count; at++) {
        const stored = this.#file.value(leaf.select(at))
        const value = checkedValue(leaf.key, stored.subarray(VERSION_BYTES)) ?? this.#failChecksum(STATE, leaf)
        if (leaf.key === STATE_KEY && stored.readDoubleLE(0) !== decodeState(value).unit) this.#failChecksum(STATE, leaf)
        records.set(leaf.key, value.slice())
      }
    }
    return records
  }

  *#checkDatabase(name: string): Steps {
    const database = DATABASES.indexOf(name)
    const table = TABLES[database]
    for (const leaf of new TreeWalk(this.#file, this.tree(name)).leaves()) {
      for (let at = 0; at < leaf.count; at++) {
        leaf.select(at)
        if (leaf.keyEnd - leaf.keyStart <= WHOLE_KEY_BYTES) addTo(this.#sums, database, this.#checkEntry(name, leaf))
        else if (leaf.valueBytes !== 0 || leaf.key.slice(WHOLE_KEY_BYTES) !== MARKER_END) this.#failChecksum(name, leaf)
        else if (table !== undefined) yield* this.#checkLongKeys(table, leaf.key.slice(0, -1))
        if (leaf.nodeKind === NodeKind.overflow) yield
      }
      yield
    }
  }

  /** Verifies the selected entry, and returns its checksum. */
  #checkEntry(name: string, leaf: RawPage): number {
    if (leaf.valueBytes < CHECKSUM_BYTES) this.#failChecksum(name, leaf)
    if (name === LONG_KEYS) {
      // Verify this entry later, when it is reached from its own table. The checksum covers the whole key, and only a part is known here.
      this.#unreached += 1
      return checksumOf(this.#file.value(leaf))
    }
    if (this.#toleratesBadValues && name !== STAGED && name !== CHANGE_BUFFER) return checksumOf(this.#file.value(leaf))
    const isInline = leaf.nodeKind === NodeKind.value
    const view = isInline ? leaf.view : viewOf(this.#file.value(leaf))
    const from = isInline ? leaf.keyEnd : 0
    const to = from + leaf.valueBytes - CHECKSUM_BYTES
    const checksum =
      name === CHANGE_BUFFER
        ? crc32(new Uint8Array(view.buffer, view.byteOffset + from, to - from), crc32(leaf.key)) | 0
        : fnv1aOfBytes(leaf.bytes, leaf.keyStart, leaf.keyEnd) ^ murmur3(view, from, to)
    return checksum === view.getInt32(to, true) ? checksum : this.#failChecksum(name, leaf)
  }

  *#checkLongKeys(table: Table, prefix: string): Steps {
    const { root, depth } = this.tree(LONG_KEYS)
    const { tag, room } = keySpaceAfter(table, prefix)
    for (const leaf of entriesWithPrefix(this.#file, root, depth, tag)) {
      const rest = leaf.key.slice(TAG_BYTES)
      if (rest.length > room) yield* this.#checkLongKeys(table, prefix + rest.slice(0, room))
      else if (!this.#toleratesBadValues && checkedValue(prefix + rest, this.#file.value(leaf)) === null) this.#failChecksum(table, leaf)
      else this.#unreached -= 1
      yield
    }
  }

  /** Throws CORRUPT if the digests differ. Returns false if the stored digests are merely stale: see digests.ts. */
  #compare(stored: Digests, found: Digests): boolean {
    if (stored.unit !== found.unit) return false
    const wasMerged = found.bufferEntries < stored.bufferEntries
    for (const [at, name] of DATABASES.entries()) {
      if (wasMerged && (name === BUFFERED_TABLE || name === CHANGE_BUFFER)) continue
      if (stored.sums[at] !== found.sums[at]) this.#file.fail(`table "${name}" does not match its digest`)
    }
    return !wasMerged
  }

  /** Throws CORRUPT without naming the key, because the message reaches logs and clients that may not read that key. */
  #failChecksum(name: string, leaf: RawPage): never {
    return this.#file.fail(`an entry of table "${name}" in page ${leaf.number} does not match its checksum`)
  }
}
