/**
 * The file `applied`: the last entry that this member has given to its state machine, and so may have shown to a caller.
 *
 * It is overwritten before each batch, without an fsync. The page cache survives the process but not the machine, so the next start
 * trusts the record only after a clean stop, or within the same boot. An older record is still a lower bound of the commit index.
 *
 *   u32 crc of the rest | u32 flags | u32 crc of the boot id | f64 incarnation | f64 index | f64 term | f64 the member's term then
 *   | f64 the log's last index at a clean stop, which shows whether an earlier release has run since
 */
import { ByteWriter } from '@balsa/util/internal'
import type { Crc32 } from '../../ports/checksum.js'
import type { FileHandle, FileSystem } from '../../ports/file-system.js'
import { diskFullBehind, isDiskFull } from '../../space/disk-space.js'
import { asIndex, asTerm, type LogIndex, type Term } from '../../base/types.js'

const NAME = 'applied'
const BYTES = 52
const FLAG = { exact: 1, closed: 2 }

export interface AppliedPoint {
  readonly index: LogIndex
  readonly term: Term
  /** The member's term when it applied the entry. The entry was committed in this term or an earlier one. */
  readonly memberTerm: Term
  /** Whether the member is known to have applied no later entry. */
  readonly isExact: boolean
}

export interface AppliedRecordOptions {
  readonly fileSystem: FileSystem
  readonly directory: string
  readonly crc32: Crc32
  /** The incarnation of the log. A record of another log is ignored. */
  readonly incarnation: number
  /** An id that changes at every OS boot. If omitted, every crash counts as a power loss. */
  readonly bootId?: string | undefined
}

const UNKNOWN: AppliedPoint = { index: asIndex(0), term: asTerm(0), memberTerm: asTerm(0), isExact: false }
const ignore = (): void => undefined

export class AppliedRecord {
  /** The record that the last run left. Null without a file: the directory is new, or from an earlier release. */
  recovered: AppliedPoint | null = null
  readonly #options: AppliedRecordOptions
  readonly #boot: number
  readonly #bytes = new Uint8Array(BYTES)
  readonly #view = new DataView(this.#bytes.buffer)
  readonly #afterCrc = this.#bytes.subarray(4)
  #handle: FileHandle | null = null
  #last = UNKNOWN
  #removing: Promise<unknown> | null = null

  private constructor(options: AppliedRecordOptions) {
    const writer = new ByteWriter()
    writer.string(options.bootId ?? '')
    this.#options = options
    this.#boot = options.crc32(writer.view())
    this.#view.setUint32(8, this.#boot)
    this.#view.setFloat64(12, options.incarnation)
  }

  /** Opens or creates the record. `lastIndex` is the last index of the recovered log. */
  static async open(options: AppliedRecordOptions, lastIndex: number): Promise<AppliedRecord> {
    const record = new AppliedRecord(options)
    try {
      await record.#open(lastIndex)
    } catch (error) {
      if (isDiskFull(diskFullBehind(error))) record.#remove()
      else throw await record.#release().then(() => error)
    }
    return record
  }

  /** Reads the index in the record without changing the file. 0 if it is unknown. */
  static async indexIn(options: AppliedRecordOptions): Promise<number> {
    const record = new AppliedRecord(options)
    if (!(await options.fileSystem.exists(record.#path))) return 0
    const handle = await options.fileSystem.open(record.#path, 'read')
    try {
      return record.#decode(await handle.read(0, BYTES), 0).index
    } finally {
      await handle.close()
    }
  }

  /** Durably deletes the record, which must exist. */
  static async discard({ fileSystem, directory }: Pick<AppliedRecordOptions, 'fileSystem' | 'directory'>): Promise<void> {
    await fileSystem.remove(`${directory}/${NAME}`)
    await fileSystem.syncDirectory(directory)
  }

  get last(): AppliedPoint {
    return this.#last
  }

  write(point: AppliedPoint): void {
    this.#write(point, 0)
  }

  /** Records a clean stop. Call it only after the member has stopped serving reads. */
  async close(lastIndex: number): Promise<void> {
    try {
      this.#view.setFloat64(44, lastIndex)
      this.#write(this.#last, FLAG.closed)
    } catch {
      // Ignore the failure: the next startup treats this stop as a crash.
    }
    await this.#release()
  }

  get #path(): string {
    return `${this.#options.directory}/${NAME}`
  }

  async #open(lastIndex: number): Promise<void> {
    const { fileSystem, directory } = this.#options
    const exists = await fileSystem.exists(this.#path)
    const handle = await fileSystem.open(this.#path, exists ? 'readwrite' : 'create')
    this.#handle = handle
    if (exists) this.recovered = this.#decode(await handle.read(0, BYTES), lastIndex)
    // Durably clear the clean-stop flag, so that a power loss during this run is not mistaken for a clean stop.
    this.write(this.recovered ?? UNKNOWN)
    await this.#handle?.datasync()
    if (!exists) await fileSystem.syncDirectory(directory)
  }

  #decode(bytes: Uint8Array, lastIndex: number): AppliedPoint {
    const { crc32, incarnation, bootId } = this.#options
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    if (bytes.length < BYTES || view.getUint32(0) !== crc32(bytes.subarray(4)) || view.getFloat64(12) !== incarnation) return UNKNOWN
    const flags = view.getUint32(4)
    const isSameBoot = bootId !== undefined && view.getUint32(8) === this.#boot
    const isLatest = (flags & FLAG.closed) === 0 ? isSameBoot : view.getFloat64(44) === lastIndex
    return {
      index: asIndex(view.getFloat64(20)),
      term: asTerm(view.getFloat64(28)),
      memberTerm: asTerm(view.getFloat64(36)),
      isExact: isLatest && (flags & FLAG.exact) !== 0,
    }
  }

  #write(point: AppliedPoint, flags: number): void {
    const view = this.#view
    this.#last = point
    view.setUint32(4, flags | (point.isExact ? FLAG.exact : 0))
    view.setFloat64(20, point.index)
    view.setFloat64(28, point.term)
    view.setFloat64(36, point.memberTerm)
    view.setUint32(0, this.#options.crc32(this.#afterCrc))
    try {
      this.#handle?.write(0, this.#bytes)
    } catch (error) {
      if (!isDiskFull(error)) throw error
      this.#remove()
    }
  }

  /** Deletes the record when the disk is full, instead of stopping the member. The next startup then waits for its whole log to apply. */
  #remove(): void {
    this.#removing = this.#release()
      .then(() => this.#options.fileSystem.remove(this.#path))
      .catch(ignore)
  }

  async #release(): Promise<void> {
    const [handle, removing] = [this.#handle, this.#removing]
    this.#handle = null
    await handle?.close().catch(ignore)
    await removing
  }
}
