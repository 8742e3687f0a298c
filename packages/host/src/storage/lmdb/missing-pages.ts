import type { FileHandle } from '@balsa/raft'

/**
 * Whether a data file ends before something that it holds, as when a copy of it was broken off. LMDB does not ask: reading there ends the
 * process, without a word.
 *
 * The length alone does not tell: the last pages of a good file may be free, and never have been written. So when it is shorter than it
 * says, everything is looked through from the roots. The layout is that of LMDB 1.0 (mdb.c), little-endian:
 *
 *     page    u64 number | u64 transaction | u16 | u16 flags | u16 2 × nodes | u16 | per node: u16 where it is, from here on… (byte 24)
 *     node    u48 child, or u32 length of the value and u16 flags | u16 length of the key | key | value, or u64 its first page, or a tree
 *     tree    40 bytes | u64 page of the root
 *     meta    24 bytes | tree of free pages, which begins with u32 bytes of a page | tree of all others | u64 last page | u64 transaction
 */
export async function missesPages(file: FileHandle): Promise<boolean> {
  try {
    return await endsTooEarly(file)
  } catch (error) {
    // A page that was written as another one.
    if (error instanceof RangeError) return true
    throw error
  }
}

async function endsTooEarly(file: FileHandle): Promise<boolean> {
  const head = viewOf(await file.read(PAGE_HEAD, META_BYTES))
  const pageBytes = head.getUint32(TREES, true)
  const second = viewOf(await file.read(pageBytes + PAGE_HEAD, META_BYTES))
  const newest = second.byteLength === META_BYTES && u64(second, TRANSACTION) > u64(head, TRANSACTION) ? second : head
  const pages = Math.floor((await file.size()) / pageBytes)
  if (u64(newest, LAST_PAGE) < pages) return false
  const left = [u64(newest, TREES + ROOT), u64(newest, TREES + TREE_BYTES + ROOT)]
  for (let page = left.pop(); page !== undefined; page = left.pop()) {
    if (page === NO_PAGE) continue
    if (page >= pages) return true
    for (const { first, count } of pagesBelow(viewOf(await file.read(page * pageBytes, pageBytes)), pageBytes)) {
      if (count === 0) left.push(first)
      else if (first + count > pages) return true
    }
  }
  return false
}

const PAGE_HEAD = 24
const META_BYTES = 136
const TREES = 24
const TREE_BYTES = 48
const ROOT = 40
const LAST_PAGE = 120
const TRANSACTION = 128
const NODE_HEAD = 8
const BRANCH = 1
const LARGE_VALUE = 1
const TREE = 2
const NO_PAGE: number = 2 ** 64

const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
const u64 = (view: DataView, at: number): number => Number(view.getBigUint64(at, true))

/** What a page refers to: pages of a tree (`count` 0), and those that a large value fills. */
function* pagesBelow(page: DataView, pageBytes: number): Generator<{ readonly first: number; readonly count: number }> {
  const isBranch = (page.getUint16(18, true) & BRANCH) !== 0
  const nodes = page.getUint16(20, true) / 2
  for (let at = 0; at < nodes; at++) {
    const node = PAGE_HEAD + page.getUint16(PAGE_HEAD + 2 * at, true)
    const low = page.getUint32(node, true)
    const high = page.getUint16(node + 4, true)
    const value = node + NODE_HEAD + page.getUint16(node + 6, true)
    if (isBranch) yield { first: high * 2 ** 32 + low, count: 0 }
    else if ((high & TREE) !== 0) yield { first: u64(page, value + ROOT), count: 0 }
    else if ((high & LARGE_VALUE) !== 0) yield { first: u64(page, value), count: Math.ceil((PAGE_HEAD + low) / pageBytes) }
  }
}
