import { BalsaError, type FileHandle } from '@balsa/raft'
import { codeOf, invariant } from '@balsa/util/internal'
import { damageIn, newerFormat } from './lmdb-errors.js'
import { META_BYTES, META_PAGES, type Meta, NodeKind, PAGE_HEAD, PageKind, RawPage, readMeta, u64, viewOf } from './page-format.js'

export const DATA_VERSION = 2
const PAGE_SIZES = [512, 1024, 2048, 4096, 8192, 16_384, 32_768, 65_536]
/** Selects the flags that affect how LMDB reads the free list, from a field that has others too. Of these, only MDB_INTEGERKEY is valid. */
const FREE_FLAGS_MASK = 0x207f
const INTEGER_KEYS = 0x08
/** How many pages a healthy file may lack at its end. LMDB never writes pages that one transaction both allocates and frees. */
const MAX_UNWRITTEN_PAGES = 262_144

/** Bounds-checked access to the pages of one transaction. Every method may throw CORRUPT. */
export class RawFile {
  readonly path: string
  readonly meta: Meta
  bytesRead = 0
  readonly #handle: FileHandle
  readonly #size: number
  /** One bit per page, set once the page has been referenced. A second reference is corruption, which also rules out cycles. */
  readonly #claimed: Uint8Array
  #overflow = new RawPage(PAGE_HEAD)

  constructor(handle: FileHandle, size: number) {
    this.path = handle.path
    this.#handle = handle
    this.#size = size
    this.meta = this.#newestMeta()
    if (this.meta.lastPage > this.#size / this.meta.pageBytes + MAX_UNWRITTEN_PAGES) this.#failTruncated()
    this.#claimed = new Uint8Array(Math.floor(this.meta.lastPage / 8) + 1)
  }

  fail(problem: string): never {
    throw damageIn(this.path, problem)
  }

  claim(first: number, count: number): void {
    if (first < META_PAGES || first + count > this.meta.lastPage + 1) this.fail(`page ${first} is referenced but lies outside the file`)
    for (let page = first; page < first + count; page++) {
      const bits = this.#claimed[page >>> 3] as number
      if ((bits & (1 << (page & 7))) !== 0) this.fail(`page ${page} is referenced twice`)
      this.#claimed[page >>> 3] = bits | (1 << (page & 7))
    }
  }

  /** Reads a page and checks its header. With copy-on-write, no page is newer than its parent's transaction, `maxTransaction`. */
  readPage(number: number, kind: number, maxTransaction: number, page: RawPage, length: number = this.meta.pageBytes): RawPage {
    const position = number * this.meta.pageBytes
    if (position + length > this.#size) this.#failTruncated()
    this.#read(page.bytes, length, position)
    if (page.number !== number || page.kind !== kind || page.transaction > maxTransaction) this.fail(`page ${number} has an invalid header`)
    return page
  }

  /** The value of the selected node, valid until the next call. */
  value(leaf: RawPage): Buffer {
    if (leaf.nodeKind !== NodeKind.overflow) return leaf.bytes.subarray(leaf.keyEnd, leaf.keyEnd + leaf.valueBytes)
    const [first, pages, length] = [u64(leaf.view, leaf.keyEnd), u64(leaf.view, leaf.keyEnd + 16), PAGE_HEAD + leaf.valueBytes]
    if (length > pages * this.meta.pageBytes) this.fail(`a value in page ${leaf.number} is longer than its overflow pages`)
    if (this.#overflow.bytes.length < length) this.#overflow = new RawPage(2 * length)
    // Compare the page's transaction number with the meta page's, not the leaf's. Defragmentation resets that number only in leaves.
    const page = this.readPage(first, PageKind.overflow, this.meta.transaction, this.#overflow, length)
    if (page.overflowPages !== pages) this.fail(`overflow page ${first} has the wrong length`)
    return page.bytes.subarray(PAGE_HEAD, length)
  }

  /** Validates the two meta pages and, like LMDB, returns the one with the higher transaction number. */
  #newestMeta(): Meta {
    const { pageBytes, hasMagic } = readMeta(viewOf(this.#readBytes(0, META_BYTES)))
    if (!hasMagic || !PAGE_SIZES.includes(pageBytes)) this.fail('page 0 is not a valid meta page')
    const head = this.#readBytes(0, pageBytes + META_BYTES)
    const [even, odd] = [readMeta(viewOf(head)), readMeta(viewOf(head.subarray(pageBytes)))]
    if (even.version > DATA_VERSION && even.version === odd.version) throw newerFormat(this.path, `LMDB data version ${even.version}`)
    for (const [at, meta] of [even, odd].entries()) {
      const isKnown = meta.hasMagic && meta.version === DATA_VERSION && meta.pageBytes === pageBytes
      if (!isKnown || (meta.free.flags & FREE_FLAGS_MASK) !== INTEGER_KEYS || meta.transaction % 2 !== at)
        this.fail(`page ${at} is not a valid meta page`)
    }
    if (Math.abs(even.transaction - odd.transaction) !== 1) this.fail('the meta pages are not from consecutive transactions')
    return even.transaction > odd.transaction ? even : odd
  }

  /** Throws CORRUPT if a corrupt transaction number has made the older meta page look like the newer one. */
  checkOlderMeta(): void {
    const { pageBytes, transaction } = this.meta
    const { root } = readMeta(viewOf(this.#readBytes(((transaction + 1) % 2) * pageBytes, META_BYTES))).main
    if (root === null || (root + 1) * pageBytes > this.#size) return
    const page = new RawPage(PAGE_HEAD)
    this.#read(page.bytes, PAGE_HEAD, root * pageBytes)
    if (page.transaction === transaction + 1) this.fail('the newest meta page has the wrong transaction number')
  }

  #readBytes(position: number, length: number): Buffer {
    const bytes = Buffer.alloc(length)
    this.#read(bytes, length, position)
    return bytes
  }

  #read(target: Buffer, length: number, position: number): void {
    invariant(this.#handle.readSync !== undefined, 'the file system of the tables reads synchronously')
    try {
      if (this.#handle.readSync(position, target.subarray(0, length)) < length) this.#failTruncated()
      this.bytesRead += length
    } catch (error) {
      if (error instanceof BalsaError && codeOf(error.cause) === 'EIO') this.fail(`the disk cannot read offset ${position} (EIO)`)
      throw error
    }
  }

  #failTruncated(): never {
    return this.fail('its end is missing (if the directory is a copy, copy it again while the member is stopped)')
  }
}
