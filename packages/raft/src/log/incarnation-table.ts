/**
 * The file `peers`: the incarnation with which each peer first connected. A peer that presents another one has a new data directory. It has
 * lost its votes and acknowledged entries, and must not take part under the same id.
 *
 *   u32 crc over all that follows | u32 magic "BALP" | u32 version (1) | u32 count | u64 clusterId
 *   | count times: u64 memberId, u64 incarnation
 *
 * The file is replaced atomically. Rows with another cluster id, left by forcing a new cluster, are ignored.
 */
import { BalsaError } from '@balsa/util/internal'
import type { Crc32 } from '../ports/checksum.js'
import type { FileSystem } from '../ports/file-system.js'
import { asMemberId, type MemberId } from '../base/types.js'
import { getU64, setU64, viewOf } from './record.js'
import { requireFormat } from '../base/format-version.js'
import { replaceFile } from './replace-file.js'

export const PEERS_NAME = 'peers'
const MAGIC = 0x504c4142
const FORMAT_VERSION = 1
const HEAD_BYTES = 24
const ROW_BYTES = 16
/** The most rows that are read. This is far above any real table, so a larger file is corrupt. */
const MAX_ROWS = 65_536
/** The most peers outside the configuration that are remembered. Without authentication, a client can connect with any number of ids. */
const MAX_NON_MEMBERS = 1024

export interface IncarnationTableOptions {
  readonly fileSystem: FileSystem
  readonly directory: string
  readonly clusterId: number
  readonly crc32: Crc32
}

export class IncarnationTable {
  readonly #options: IncarnationTableOptions
  /** The incarnation of each peer, in order of first contact. */
  readonly #known: Map<MemberId, number>
  #members: ReadonlySet<MemberId> = new Set()
  /** The last write, which includes everything that was known when it began. */
  #saving: Promise<void> = Promise.resolve()
  /** Peers whose rows are not durable yet. */
  readonly #fresh = new Map<MemberId, Promise<number>>()

  private constructor(options: IncarnationTableOptions, known: Map<MemberId, number>) {
    this.#options = options
    this.#known = known
  }

  /** Reads the table. An absent file is an empty table. Throws CORRUPT, IO_ERROR (fatal). */
  static async open(options: IncarnationTableOptions): Promise<IncarnationTable> {
    const path = `${options.directory}/${PEERS_NAME}`
    if (!(await options.fileSystem.exists(path))) return new IncarnationTable(options, new Map())
    return new IncarnationTable(options, await readTable(path, options))
  }

  /** The recorded incarnation, or null if the member has never connected. */
  known(id: MemberId): number | null {
    return this.#known.get(id) ?? null
  }

  /** Whether any peer outside `members` has connected. */
  hasOthersThan(members: readonly MemberId[]): boolean {
    return [...this.#known.keys()].some((id) => !members.includes(id))
  }

  /**
   * Returns the member's recorded incarnation. On first contact it records the given one, and resolves once that is durable. Rejects with
   * DISK_FULL, IO_ERROR or SYNC_FAILED, and then records nothing.
   */
  meet(id: MemberId, incarnation: number): number | Promise<number> {
    const fresh = this.#fresh.get(id)
    if (fresh !== undefined) return fresh
    const known = this.#known.get(id)
    if (known !== undefined) return known
    this.#known.set(id, incarnation)
    this.#evictNonMembers()
    const saved = this.#save().then(
      () => incarnation,
      (error: unknown) => {
        this.#known.delete(id)
        throw error
      },
    )
    this.#fresh.set(id, saved)
    const settled = (): void => void this.#fresh.delete(id)
    saved.then(settled, settled)
    return saved
  }

  /** Sets the current members, whose rows are never evicted, and deletes the rows of removed ones. */
  async setMembers(members: readonly MemberId[], removed: readonly MemberId[]): Promise<void> {
    this.#members = new Set(members)
    const found = removed.filter((id) => this.#known.delete(id))
    if (found.length > 0) await this.#save()
  }

  #evictNonMembers(): void {
    let tooMany = this.#known.size - this.#members.size - MAX_NON_MEMBERS
    for (const id of this.#known.keys()) {
      if (tooMany <= 0) return
      if (this.#members.has(id)) continue
      this.#known.delete(id)
      tooMany -= 1
    }
  }

  #save(): Promise<void> {
    const write = (): Promise<void> => this.#write()
    const saved = this.#saving.then(write, write)
    // Swallow a failure here so that it does not block the next write. The caller handles it.
    this.#saving = saved.catch(() => undefined)
    return saved
  }

  async #write(): Promise<void> {
    const { fileSystem, directory, clusterId, crc32 } = this.#options
    const rows = [...this.#known]
    const bytes = new Uint8Array(HEAD_BYTES + ROW_BYTES * rows.length)
    const view = viewOf(bytes)
    view.setUint32(4, MAGIC, true)
    view.setUint32(8, FORMAT_VERSION, true)
    view.setUint32(12, rows.length, true)
    setU64(view, 16, clusterId)
    rows.forEach(([id, incarnation], at) => {
      setU64(view, HEAD_BYTES + ROW_BYTES * at, id)
      setU64(view, HEAD_BYTES + ROW_BYTES * at + 8, incarnation)
    })
    view.setUint32(0, crc32(bytes.subarray(4)), true)
    await replaceFile(fileSystem, directory, PEERS_NAME, bytes)
  }
}

async function readTable(path: string, { fileSystem, clusterId, crc32 }: IncarnationTableOptions): Promise<Map<MemberId, number>> {
  const handle = await fileSystem.open(path, 'read')
  try {
    const bytes = await handle.read(0, HEAD_BYTES + ROW_BYTES * MAX_ROWS)
    const view = viewOf(bytes)
    const isIntact = bytes.length >= HEAD_BYTES && view.getUint32(4, true) === MAGIC && view.getUint32(0, true) === crc32(bytes.subarray(4))
    if (isIntact) requireFormat(view, FORMAT_VERSION, path, 'file')
    if (!isIntact || bytes.length !== HEAD_BYTES + ROW_BYTES * view.getUint32(12, true)) {
      throw new BalsaError('CORRUPT', `${path}: the table of known peers is damaged (byte 0)`)
    }
    const known = new Map<MemberId, number>()
    if (getU64(view, 16) !== clusterId) return known
    for (let at = HEAD_BYTES; at < bytes.length; at += ROW_BYTES) known.set(asMemberId(getU64(view, at)), getU64(view, at + 8))
    return known
  } finally {
    await handle.close()
  }
}
