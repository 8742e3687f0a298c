import type { FileHandle, FileOperation, FileSystem, SeededRandom } from '@balsa/raft'
import { ioError, sharedZeros } from '@balsa/raft/internal'
import { type EventOwner, type Scheduler, DEFAULT_IDLE_ROUNDS } from '../world/scheduler.js'
import { asError } from '../world/violation.js'
import { Refusals } from './refusals.js'
import type { SimDisk } from './sim-disk.js'
import { DROPPED, type SimFile } from './sim-file.js'

export type DiskOperation = FileOperation | 'close'

/** The latencies and error rates of one member's disk. The world draws them, and faults change them during the run. */
export interface DiskConditions {
  /** An fsync takes `syncMinMs` plus an exponential delay with mean `syncTailMs`. */
  syncMinMs: number
  syncTailMs: number
  /** The share of file fsyncs that complete synchronously, as when the member blocks on a fast disk. */
  syncAtOnceRate: number
  /** The share of other calls that are delayed, each by up to `slowCallMs`. */
  slowCallRate: number
  slowCallMs: number
  /** The delay for opening the file of an incoming snapshot. */
  slowReceiptMs: number
  /** Whether `slowReceiptMs` delays closing the snapshot file instead of opening it. */
  slowAtEnd: boolean
  /** Each read takes this long. */
  slowReadMs: number
  /** The delay for renaming a local snapshot into place. */
  slowSnapshotMs: number
  /** The delay for the directory sync after a snapshot has got its final name. */
  slowDirectoryMs: number
  /** Error probabilities, per call. */
  readErrorRate: number
  writeErrorRate: number
  syncErrorRate: number
  /** Operations that fail with a transient error and have no effect. */
  refused: readonly DiskOperation[]
  /** Whether the disk is full, so that every write fails with ENOSPC. */
  full: boolean
  /** If set, the next log write reports success, but is lost (`nextWriteLost`) or lands at the wrong offset (`nextWriteMisdirected`). */
  nextWriteLost: boolean
  nextWriteMisdirected: boolean
}

export interface DiskHooks {
  readonly random: SeededRandom
  readonly conditions: DiskConditions
  /** Returns true if the process crashes before (0), during (1) or after (2) this call. */
  crashHere(operation: DiskOperation, moment: 0 | 1 | 2): boolean
  /** Called when an injected fault fails a call. */
  injected(operation: DiskOperation, code: 'EIO' | 'ENOSPC'): void
  /** Called when a refused call succeeds on a retry. */
  outlasted(operation: DiskOperation): void
  /** Called when an fsync completes. */
  synced(): void
  damaged(kind: 'lostWrite' | 'misdirectedWrite', path: string, position: number): void
}

const SLAB_BYTES = 64 * 1024
let slab = new Uint8Array(SLAB_BYTES)
let slabUsed = 0

/** Copies the data. Small copies share a slab, because an allocation costs more than copying a sector. */
function keep(data: Uint8Array): Uint8Array {
  const { length } = data
  if (length >= 4096) {
    const zeros = sharedZeros(data)
    if (zeros !== null) return zeros
  }
  if (length > SLAB_BYTES / 8) return data.slice()
  if (slabUsed + length > SLAB_BYTES) {
    slab = new Uint8Array(SLAB_BYTES)
    slabUsed = 0
  }
  const copy = slab.subarray(slabUsed, slabUsed + length)
  copy.set(data)
  slabUsed += length
  return copy
}

/** The smallest size of a record. It is used to estimate how many microtasks the parsing of a read may take. */
const SMALLEST_RECORD_BYTES = 12

/** The effect of an fsync on the disk. */
interface Syncing {
  /** Returns a position that covers the writes so far. `done` or `failed` receives it when the fsync ends. */
  begin(): number
  done(upTo: number): void
  failed(upTo: number): void
}

/** An fsync in flight. */
interface Sync {
  readonly operation: 'datasync' | 'syncDirectory'
  readonly path: string
  readonly syncing: Syncing
  readonly upTo: number
  resolve: () => void
  reject: (error: Error) => void
}

const nothing = (): void => undefined

const never = <T>(): Promise<T> => new Promise<T>(() => undefined)

/** The FileSystem port of one incarnation of a member. After the incarnation has ended, calls never settle and writes are dropped. */
export class DiskPort implements FileSystem {
  readonly scheduler: Scheduler
  readonly owner: EventOwner
  readonly disk: SimDisk
  readonly hooks: DiskHooks
  readonly refusals: Refusals
  /** The number of fsyncs and slow calls in flight. */
  busy = 0
  /** The number of slow calls in flight on an incoming snapshot's file. */
  receiving = 0
  /** The number of slow reads in flight. */
  reading = 0
  #hasNamedSnapshot = false

  constructor(scheduler: Scheduler, owner: EventOwner, disk: SimDisk, hooks: DiskHooks) {
    this.scheduler = scheduler
    this.owner = owner
    this.disk = disk
    this.hooks = hooks
    this.refusals = new Refusals(this)
  }

  open(path: string, mode: 'read' | 'readwrite' | 'create'): Promise<FileHandle> {
    return this.call(mode === 'create' ? 'create' : 'open', path, () => {
      const file = mode === 'create' ? this.disk.create(path) : this.disk.open(path)
      return new DiskHandle(this, path, file, mode === 'read')
    })
  }

  list(directory: string): Promise<readonly string[]> {
    return this.call('list', directory, () => this.disk.list(directory))
  }

  exists(path: string): Promise<boolean> {
    return this.call('exists', path, () => this.disk.exists(path))
  }

  makeDirectory(directory: string): Promise<void> {
    return this.call('makeDirectory', directory, () => this.disk.makeDirectory(directory))
  }

  rename(from: string, to: string): Promise<void> {
    this.#hasNamedSnapshot ||= to.includes('/snapshot-')
    return this.call('rename', from, () => this.disk.rename(from, to))
  }

  remove(path: string): Promise<void> {
    return this.call('remove', path, () => this.disk.remove(path))
  }

  /** Deletes a directory file by file, so that a crash can leave any part of it. */
  async removeDirectory(root: string): Promise<void> {
    const { disk } = this
    const parent = root.slice(0, root.lastIndexOf('/'))
    await this.makeDirectory(parent)
    for (const path of disk.directoriesIn(`${root}/`).flatMap((each) => disk.list(each).map((name) => `${each}/${name}`)))
      await this.remove(path)
    await this.syncDirectory(parent)
    disk.dropDirectory(root)
  }

  syncDirectory(path: string): Promise<void> {
    const delayMs = this.#hasNamedSnapshot ? this.hooks.conditions.slowDirectoryMs : 0
    this.#hasNamedSnapshot = false
    if (delayMs > 0) return this.later(delayMs, nothing).then(() => this.syncDirectory(path))
    return this.sync('syncDirectory', path, {
      begin: () => this.disk.changeCount(path),
      done: (upTo) => this.disk.syncNames(path, upTo),
      failed: nothing,
    })
  }

  /** Runs a call. It takes effect at once, but a slow disk delays its result. */
  call<T>(operation: DiskOperation, path: string, effect: () => T): Promise<T> {
    const { hooks, scheduler, owner } = this
    if (!owner.alive || hooks.crashHere(operation, 0)) return never()
    scheduler.activity++
    scheduler.unsettled = true
    if (this.refusals.isRefused(operation)) {
      const giveUp = (): Promise<T> => Promise.reject(ioError(operation, path, 'a passing error'))
      return this.refusals.waitOut(operation).then(() => this.call(operation, path, effect), giveUp)
    }
    let result: T
    try {
      this.draw(operation, path)
      result = effect()
    } catch (error) {
      return Promise.reject(asError(error))
    }
    if (hooks.crashHere(operation, 2)) return never()
    const { slowCallRate, slowCallMs, slowReceiptMs, slowAtEnd, slowReadMs, slowSnapshotMs } = hooks.conditions
    // Delay either the opening of the snapshot file or its closing. Delaying every call would outlast the events that should overlap with
    // it.
    const isSlow = slowAtEnd ? operation === 'close' : operation === 'open' || operation === 'create'
    if (slowReceiptMs > 0 && isSlow && path.endsWith('.part')) {
      this.receiving++
      return this.later(slowReceiptMs, () => {
        this.receiving--
        return result
      })
    }
    if (slowSnapshotMs > 0 && operation === 'rename' && path.endsWith('snapshot-local.tmp')) return this.later(slowSnapshotMs, () => result)
    if (slowReadMs > 0 && operation === 'read') {
      this.reading++
      return this.later(slowReadMs, () => {
        this.reading--
        this.#expectReader(result)
        return result
      })
    }
    if (slowCallRate === 0 || !hooks.random.bool(slowCallRate)) {
      this.#expectReader(result)
      return Promise.resolve(result)
    }
    return this.later(hooks.random.next() * slowCallMs, () => {
      this.#expectReader(result)
      return result
    })
  }

  /** Raises the number of microtask rounds before time advances, because the caller may await while it parses each record in `result`. */
  #expectReader(result: unknown): void {
    if (!(result instanceof Uint8Array)) return
    const { scheduler } = this
    let content = result.length
    while (content > 0 && result[content - 1] === 0) content--
    scheduler.idleRounds = Math.max(scheduler.idleRounds, DEFAULT_IDLE_ROUNDS + Math.ceil(content / SMALLEST_RECORD_BYTES))
  }

  later<T>(delayMs: number, effect: () => T): Promise<T> {
    this.busy++
    return new Promise((resolve, reject) => {
      this.scheduler.after(delayMs, this.owner, () => {
        this.busy--
        this.scheduler.activity++
        this.scheduler.unsettled = true
        try {
          const result = effect()
          // The process may have crashed during the effect.
          if (this.owner.alive) resolve(result)
        } catch (error) {
          reject(asError(error))
        }
      })
    })
  }

  sync(operation: Sync['operation'], path: string, syncing: Syncing): Promise<void> {
    const { hooks, scheduler, owner } = this
    if (!owner.alive || hooks.crashHere(operation, 0)) return never()
    scheduler.activity++
    scheduler.unsettled = true
    let upTo: number
    try {
      upTo = syncing.begin()
    } catch (error) {
      return Promise.reject(asError(error))
    }
    const { syncMinMs, syncTailMs } = hooks.conditions
    const tailMs = syncTailMs === 0 ? 0 : -Math.log(1 - hooks.random.next()) * syncTailMs
    if (hooks.crashHere(operation, 1)) return never()
    this.busy++
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const sync: Sync = { operation, path, syncing, upTo, resolve, reject }
    scheduler.give(scheduler.nowMs + syncMinMs + tailMs, owner, this.#synced, sync)
    return promise
  }

  readonly #synced = ({ operation, path, syncing, upTo, resolve, reject }: Sync): void => {
    const { hooks, scheduler, owner } = this
    this.busy--
    scheduler.activity++
    scheduler.unsettled = true
    try {
      this.#complete(operation, path, syncing, upTo)
      hooks.crashHere(operation, 2)
      // The process may have crashed as the fsync completed.
      if (owner.alive) resolve()
    } catch (error) {
      reject(asError(error))
    }
  }

  #complete(operation: Sync['operation'], path: string, syncing: Syncing, upTo: number): void {
    const { hooks } = this
    const { syncErrorRate } = hooks.conditions
    if (syncErrorRate > 0 && hooks.random.bool(syncErrorRate)) {
      syncing.failed(upTo)
      hooks.injected(operation, 'EIO')
      throw ioError(operation, path, 'EIO')
    }
    syncing.done(upTo)
    hooks.synced()
  }

  /** Performs a blocking fsync. Returns null on success, or a promise that never settles if the process crashes. */
  syncAtOnce(path: string, syncing: Syncing): Promise<void> | null {
    const { hooks, scheduler, owner } = this
    if (!owner.alive || hooks.crashHere('datasync', 0)) return never()
    scheduler.activity++
    const upTo = syncing.begin()
    if (hooks.crashHere('datasync', 1)) return never()
    this.#complete('datasync', path, syncing, upTo)
    return hooks.crashHere('datasync', 2) ? never() : null
  }

  /** Decides at random whether this call fails with an injected error, and throws that error if so. */
  draw(operation: DiskOperation, path: string): void {
    const { hooks } = this
    const { readErrorRate, writeErrorRate, full } = hooks.conditions
    const reads = operation === 'read' || operation === 'size' || operation === 'list' || operation === 'open'
    const rate = reads ? readErrorRate : writeErrorRate
    if (rate > 0 && hooks.random.bool(rate)) {
      hooks.injected(operation, 'EIO')
      throw ioError(operation, path, 'EIO')
    }
    if (full && operation === 'create') {
      hooks.injected(operation, 'ENOSPC')
      throw ioError(operation, path, 'ENOSPC')
    }
  }
}

class DiskHandle implements FileHandle {
  readonly path: string
  readonly #port: DiskPort
  readonly #file: SimFile
  readonly #readOnly: boolean
  #closed = false
  #hasFailedRead = false

  constructor(port: DiskPort, path: string, file: SimFile, readOnly: boolean) {
    this.#port = port
    this.path = path
    this.#file = file
    this.#readOnly = readOnly
  }

  size(): Promise<number> {
    return this.#port.call('size', this.path, () => this.#open().live.size)
  }

  read(position: number, length: number): Promise<Uint8Array> {
    return this.#port.call('read', this.path, () => this.#open().read(position, length))
  }

  readSync(position: number, into: Uint8Array): number {
    // Never fail two reads in a row: injected errors are transient, but the engine treats two in a row as a bad sector.
    this.#hasFailedRead = !this.#hasFailedRead
    if (this.#port.owner.alive && this.#hasFailedRead) this.#port.draw('read', this.path)
    this.#hasFailedRead = false
    const bytes = this.#open().read(position, into.length)
    into.set(bytes)
    return bytes.length
  }

  write(position: number, data: Uint8Array): void {
    const { hooks, owner, scheduler } = this.#port
    if (!owner.alive || hooks.crashHere('write', 0)) return
    const file = this.#open()
    if (this.#readOnly) throw ioError('write', this.path, 'EBADF')
    scheduler.activity++
    const { conditions, random } = hooks
    if (hooks.crashHere('write', 1)) {
      file.write(position, data.slice(0, random.int(data.length + 1)))
      return
    }
    const fitting = Math.max(0, file.live.size + this.#port.disk.freeBytes - position)
    const failure = fitting < data.length ? 'ENOSPC' : this.#failure()
    if (failure !== null) {
      file.write(position, data.slice(0, Math.min(fitting, data.length >>> 1)))
      hooks.injected('write', failure)
      throw ioError('write', this.path, failure)
    }
    const isLog = this.path.includes('wal-') && position >= 512
    file.write(position, keep(data), isLog ? this.#misdirection(conditions, position, data.length) : null)
    hooks.crashHere('write', 2)
  }

  #failure(): 'EIO' | 'ENOSPC' | null {
    const { conditions, random } = this.#port.hooks
    if (conditions.full) return 'ENOSPC'
    return conditions.writeErrorRate > 0 && random.bool(conditions.writeErrorRate) ? 'EIO' : null
  }

  /** Returns the offset where the write really lands: null for the intended one, or DROPPED if it is lost. */
  #misdirection(conditions: DiskConditions, position: number, length: number): number | null {
    const { hooks } = this.#port
    if (conditions.nextWriteLost) {
      conditions.nextWriteLost = false
      hooks.damaged('lostWrite', this.path, position)
      return DROPPED
    }
    if (conditions.nextWriteMisdirected && position >= 1024 + length) {
      conditions.nextWriteMisdirected = false
      hooks.damaged('misdirectedWrite', this.path, position)
      return position - Math.ceil(length / 512) * 512
    }
    return null
  }

  datasync(): Promise<void> | null {
    const { conditions, random } = this.#port.hooks
    if (conditions.syncAtOnceRate > 0 && random.bool(conditions.syncAtOnceRate)) return this.#port.syncAtOnce(this.path, this.#syncing)
    return this.#port.sync('datasync', this.path, this.#syncing)
  }

  readonly #syncing: Syncing = {
    begin: () => this.#open().writeCount,
    done: (upTo) => this.#file.sync(upTo),
    failed: (upTo) => this.#file.forget(upTo),
  }

  truncate(size: number): Promise<void> {
    return this.#port.call('truncate', this.path, () => this.#open().resize(size))
  }

  close(): Promise<void> {
    return this.#port.call('close', this.path, () => {
      this.#closed = true
    })
  }

  #open(): SimFile {
    if (this.#closed) throw ioError('use', this.path, 'EBADF')
    return this.#file
  }
}
