/**
 * The nodes of a tree, and the links between them. They are encoded as follows:
 *
 *     link     u8 height (0 for a leaf) | varint entries below | varint segment, offset, length | u32 CRC-32 | varint spacing
 *     branch   varint child count | first link | for each further child: (varint separator length | separator | link)
 *
 * A branch is stored twice, in different sectors, because losing it would lose all the leaves below it. `spacing` is the distance in bytes
 * between the two copies. A link to a leaf omits it.
 */
import { type ByteString, keyToString } from '@balsa/machine/internal'
import { ByteReader, type ByteWriter } from '@balsa/util/internal'
import type { Pointer } from '../files/pointer.js'
import type { Leaf } from './leaf.js'

const MAX_NODE_BYTES = 64 * 1024 * 1024

export interface Branch {
  /** Child `i` holds the keys from `separators[i - 1]` up to, but not including, `separators[i]`. */
  readonly separators: ByteString[]
  readonly children: NodeLink[]
}

/** A reference to a node in memory, on disk, or both. All versions of a tree that contain the node share its link. */
export class NodeLink implements Pointer {
  /** The segment id, or 0 until a checkpoint has written the node. After that write, `node` is only a cached copy. */
  segment = 0
  offset = 0
  length = 0
  /** The distance in bytes from a branch to its second copy. */
  spacing = 0
  /** The checksum as a signed integer, so that V8 stores it without a heap object. */
  #crc = 0
  readonly height: number
  /** The number of entries in the subtree. */
  count: number
  node: Leaf | Branch | null
  /** Only the version with this token may change the node in place. */
  readonly owner: object | null
  cacheSlot = -1
  wasUsed = false

  constructor(height: number, count: number, node: Leaf | Branch | null, owner: object | null) {
    this.height = height
    this.count = count
    this.node = node
    this.owner = owner
  }

  get crc(): number {
    return this.#crc >>> 0
  }

  get isWritten(): boolean {
    return this.segment !== 0
  }

  get storedBytes(): number {
    return this.spacing + this.length
  }

  pointTo({ segment, offset, length, crc }: Pointer): void {
    this.segment = segment
    this.offset = offset
    this.length = length
    this.#crc = crc | 0
  }
}

/** The root of each table, in the order of TABLES; null for an empty table. */
export type Roots = readonly (NodeLink | null)[]

export function childIndex({ separators }: Pick<Branch, 'separators'>, key: ByteString): number {
  let low = 0
  for (let high = separators.length; low < high;) {
    const middle = (low + high) >>> 1
    if (key < (separators[middle] as ByteString)) high = middle
    else low = middle + 1
  }
  return low
}

export function writeLink(writer: ByteWriter, link: NodeLink): void {
  writer.u8(link.height)
  writer.varint(link.count)
  writer.varint(link.segment)
  writer.varint(link.offset)
  writer.varint(link.length)
  writer.u32(link.crc)
  if (link.height > 0) writer.varint(link.spacing)
}

export function readLink(reader: ByteReader): NodeLink {
  const link = new NodeLink(reader.u8('height'), reader.varint('count'), null, null)
  link.pointTo({
    segment: reader.varint('segment'),
    offset: reader.varint('offset'),
    length: reader.varint('length'),
    crc: reader.u32('checksum'),
  })
  if (link.height > 0) link.spacing = reader.varint('spacing')
  if (!link.isWritten || link.count === 0 || link.length > MAX_NODE_BYTES) reader.fail('link', 'it leads to no node')
  return link
}

export function writeBranch(writer: ByteWriter, { separators, children }: Branch): void {
  writer.varint(children.length)
  for (let index = 0; index < children.length; index++) {
    if (index > 0) {
      const separator = separators[index - 1] as ByteString
      writer.varint(separator.length)
      for (let at = 0; at < separator.length; at++) writer.u8(separator.charCodeAt(at))
    }
    writeLink(writer, children[index] as NodeLink)
  }
}

/** @throws MALFORMED */
export function readBranch(bytes: Uint8Array, { height, count }: NodeLink): Branch {
  const reader = new ByteReader(bytes, 'branch')
  const branch: Branch = { separators: [], children: [] }
  for (let left = reader.count('children'); left > 0; left--) {
    if (branch.children.length > 0) branch.separators.push(keyToString(reader.bytes('separator')))
    branch.children.push(readLink(reader))
  }
  reader.end()
  if (countOf(branch.children) !== count || branch.children.some((child) => child.height !== height - 1))
    reader.fail('children', 'they do not match the parent')
  return branch
}

export const countOf = (links: readonly NodeLink[]): number => links.reduce((sum, { count }) => sum + count, 0)
