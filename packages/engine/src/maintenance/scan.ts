/** Reads a durable checkpoint from its files, bypassing the cache, and continues after corrupt data. */
import { type ByteString, type Steps, type Table, type TableEntry, TABLES } from '@balsa/machine/internal'
import type { BalsaError } from '@balsa/raft'
import { hasCode, type OnScanProgress } from '../context.js'
import type { Manifest } from '../files/manifest.js'
import { readValue } from '../tree/cell.js'
import { Leaf } from '../tree/leaf.js'
import type { Branch, NodeLink, Roots } from '../tree/node.js'
import type { NodeStore } from '../tree/node-store.js'
import { TABLE_INDEX } from '../tree/tables-reader.js'

/** An unreadable key range, [`from`, `to`), which held `keys` entries. */
export interface Loss {
  readonly from: ByteString
  readonly to: ByteString | null
  readonly keys: number
  readonly error: BalsaError
  /** The link to the corrupt node, or the leaf cell of the key `from` if only its value is corrupt. */
  readonly place: NodeLink | Uint8Array
}

export type Scanned = TableEntry | { readonly lost: Loss }

export function* scanTable(nodes: NodeStore, roots: Roots, table: Table): Generator<Scanned, void, undefined> {
  const root = roots[TABLE_INDEX[table]] ?? null
  if (root !== null) yield* scanNode(nodes, root, '', null)
}

function unreadable(error: unknown): BalsaError {
  if (hasCode(error, 'CORRUPT', 'IO_ERROR')) return error
  throw error
}

function* scanNode(nodes: NodeStore, link: NodeLink, from: ByteString, to: ByteString | null): Generator<Scanned, void, undefined> {
  let node: Leaf | Branch
  try {
    node = nodes.read(link)
  } catch (error) {
    yield { lost: { from, to, keys: link.count, error: unreadable(error), place: link } }
    return
  }
  if (node instanceof Leaf) {
    const { keys, starts } = node.entries(0, link.count)
    for (const [index, key] of keys.entries()) yield scanEntry(nodes, node, key, starts[index] as number)
    nodes.recycle(node)
  } else {
    for (const [index, child] of node.children.entries())
      yield* scanNode(nodes, child, node.separators[index - 1] ?? from, node.separators[index] ?? to)
  }
}

function scanEntry({ segments }: NodeStore, leaf: Leaf, key: ByteString, at: number): Scanned {
  const [start, end] = [leaf.cellStart(at), leaf.cellEnd(at)]
  try {
    return { key, value: readValue(segments, leaf.bytes, start, end) }
  } catch (error) {
    return { lost: { from: key, to: `${key}\0`, keys: 1, error: unreadable(error), place: leaf.bytes.slice(start, end) } }
  }
}

/** Reads every branch that can be reached from `links`. */
export function* readBranches(nodes: NodeStore, links: Roots): Steps<void> {
  for (const link of links) {
    if (link === null || link.height === 0) continue
    let children: Roots = []
    try {
      children = (nodes.read(link) as Branch).children
    } catch (error) {
      unreadable(error)
    }
    yield
    yield* readBranches(nodes, children)
  }
}

const PROGRESS_ENTRIES = 4096

/** Reads every entry, and returns their number. Throws at the first one that cannot be read. */
export function* readEverything(nodes: NodeStore, { roots, usedBytes }: Manifest, onProgress?: OnScanProgress): Steps<number> {
  let [entries, bytes] = [0, 0]
  for (const table of TABLES) {
    for (const scanned of scanTable(nodes, roots, table)) {
      if ('lost' in scanned) throw scanned.lost.error
      bytes += scanned.key.length + scanned.value.length
      if (++entries % PROGRESS_ENTRIES === 0) onProgress?.(Math.min(bytes, usedBytes), usedBytes)
      yield
    }
  }
  onProgress?.(usedBytes, usedBytes)
  return entries
}
