/**
 * Builds a bbolt file from sorted entries, bottom up, holding about one page per level of the tree. The header of bolt-file.ts in the
 * `balsa` package describes the format. Pages 0 and 1 are the meta pages, and page 2 is an empty free list.
 */
import { invariant } from '@balsa/util/internal'

export type BoltEntry = readonly [key: Uint8Array, value: Uint8Array]

const PAGE_BYTES = 4096
/** The size of a page header, an element and a bucket header. */
const HEADER_BYTES = 16
const PageFlag = { branch: 1, leaf: 2, meta: 4, freeList: 16 } as const
const BUCKET_ELEMENT = 1
const FREE_LIST_PAGE = 2
const EMPTY = new Uint8Array(0)

interface Element {
  readonly key: Uint8Array
  readonly value: Uint8Array
  /** The child's page number in a branch page, or the element's flags in a leaf page. */
  readonly extra: number
}

/** The elements of one level that are not in a page yet. Level 0 holds the leaves. */
interface Level {
  readonly elements: Element[]
  bytes: number
}

const bytesOf = (elements: readonly Element[]): number =>
  elements.reduce((sum, { key, value }) => sum + HEADER_BYTES + key.length + value.length, 0)

function newPage(id: number, flags: number, bodyBytes = 0): Buffer {
  const pages = Math.ceil((HEADER_BYTES + bodyBytes) / PAGE_BYTES)
  const page = Buffer.alloc(pages * PAGE_BYTES)
  page.writeBigUInt64LE(BigInt(id), 0)
  page.writeUInt16LE(flags, 8)
  page.writeUInt32LE(pages - 1, 12)
  return page
}

export class BoltWriter {
  #nextPage = FREE_LIST_PAGE + 1
  #root = 0

  get bytes(): number {
    return this.#nextPage * PAGE_BYTES
  }

  /** Yields all pages after the three of `head`. Buckets and their entries must be in ascending order. */
  *body(buckets: Readonly<Record<string, Iterable<BoltEntry>>>): Generator<Buffer> {
    const headers: BoltEntry[] = []
    for (const [name, entries] of Object.entries(buckets)) {
      const header = Buffer.alloc(HEADER_BYTES)
      header.writeBigUInt64LE(BigInt(yield* this.#tree(entries, 0)))
      headers.push([Buffer.from(name), header])
    }
    this.#root = yield* this.#tree(headers, BUCKET_ELEMENT)
  }

  /** Returns the first three pages. Call it after `body`, which determines their content. */
  head(): Buffer {
    const metas = [0, 1].map((id) => {
      const page = newPage(id, PageFlag.meta)
      const meta = page.subarray(HEADER_BYTES)
      for (const [at, field] of [0xed0cdaed, 2, PAGE_BYTES].entries()) meta.writeUInt32LE(field, 4 * at)
      for (const [at, field] of [this.#root, 0, FREE_LIST_PAGE, this.#nextPage, id].entries())
        meta.writeBigUInt64LE(BigInt(field), 16 + 8 * at)
      let hash = 0xcbf2_9ce4_8422_2325n
      for (const byte of meta.subarray(0, 56)) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100_0000_01b3n)
      meta.writeBigUInt64LE(hash, 56)
      return page
    })
    return Buffer.concat([...metas, newPage(FREE_LIST_PAGE, PageFlag.freeList)])
  }

  /** Yields the pages of one B+tree, and returns the number of its root page. */
  *#tree(entries: Iterable<BoltEntry>, flags: number): Generator<Buffer, number> {
    const levels: Level[] = [{ elements: [], bytes: 0 }]
    let previous: Uint8Array = EMPTY
    for (const [key, value] of entries) {
      invariant(Buffer.compare(previous, key) < 0, 'the keys of a bucket ascend')
      previous = key
      yield* this.#add(levels, 0, { key, value, extra: flags })
    }
    let root = 0
    for (const [depth, { elements }] of levels.entries()) {
      root = this.#nextPage
      if (depth === levels.length - 1) yield this.#page(elements, depth)
      else yield* this.#flush(levels, depth, elements)
    }
    return root
  }

  *#add(levels: Level[], depth: number, element: Element): Generator<Buffer> {
    const level = (levels[depth] ??= { elements: [], bytes: 0 })
    level.elements.push(element)
    level.bytes += bytesOf([element])
    // Carry two elements over to the next branch page, because bbolt panics on a delete under a branch page that has only one child.
    const kept = depth === 0 ? 1 : 2
    if (HEADER_BYTES + level.bytes <= PAGE_BYTES || level.elements.length < 2 * kept) return
    const full = level.elements.splice(0, level.elements.length - kept)
    level.bytes = bytesOf(level.elements)
    yield* this.#flush(levels, depth, full)
  }

  *#flush(levels: Level[], depth: number, elements: readonly Element[]): Generator<Buffer> {
    const parent = { key: elements[0]?.key ?? EMPTY, value: EMPTY, extra: this.#nextPage }
    yield this.#page(elements, depth)
    yield* this.#add(levels, depth + 1, parent)
  }

  #page(elements: readonly Element[], depth: number): Buffer {
    const page = newPage(this.#nextPage, depth === 0 ? PageFlag.leaf : PageFlag.branch, bytesOf(elements))
    this.#nextPage += page.length / PAGE_BYTES
    page.writeUInt16LE(elements.length, 10)
    let [at, dataAt] = [HEADER_BYTES, HEADER_BYTES * (1 + elements.length)]
    for (const { key, value, extra } of elements) {
      const fields = depth === 0 ? [extra, dataAt - at, key.length, value.length] : [dataAt - at, key.length, extra, 0]
      for (const field of fields) at = page.writeUInt32LE(field, at)
      page.set(key, dataAt)
      page.set(value, dataAt + key.length)
      dataAt += key.length + value.length
    }
    return page
  }
}
