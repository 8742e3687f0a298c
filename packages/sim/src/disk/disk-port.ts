import type { FileHandle, FileSystem, SeededRandom } from '@balsa/raft'
import { ioError, sharedZeros } from '@balsa/raft/internal'
import { type EventOwner, type Scheduler, USUAL_PATIENCE } from '../world/scheduler.js'
import { asError } from '../world/violation.js'
import { Refusals } from './refusals.js'
import type { SimDisk } from './sim-disk.js'
import { NOWHERE, type SimFile } from './sim-file.js'

export type DiskOperation =
  | 'open'
  | 'create'
  | 'list'
  | 'exists'
  | 'makeDirectory'
  | 'rename'
  | 'remove'
  | 'syncDirectory'
  | 'size'
  | 'read'
  | 'write'
  | 'datasync'
  | 'truncate'
  | 'close'

/** What a disk does to the calls of its member, drawn by the world and changed by faults as time goes by. */
export interface DiskConditions {
  /** A sync takes this plus an exponential tail of the next, in ms. */
  syncMinMs: number
  syncTailMs: number
  /** Share of the syncs of files that are over at once: the member has waited for a quick disk. */
  syncAtOnceRate: number
  /** Share of the other calls that take time, and how long. */
  slowCallRate: number
  slowCallMs: number
  /** To begin the file of a snapshot that is being received takes this long. */
  slowReceiptMs: number
  /** To end it, rather. */
  slowAtEnd: boolean
  /** Each read takes this long. */
  slowReadMs: number
  /** To put a snapshot of the own state in its place takes this long. */
  slowSnapshotMs: number
  /** Per call. */
  readErrorRate: number
  writeErrorRate: number
  syncErrorRate: number
  /** These fail without any effect, with an error that passes. */
  refused: readonly DiskOperation[]
  /** Every write fails with ENOSPC. */
  full: boolean
  /** The next write of the log says it is done and never reaches the platter, or lands elsewhere; see damage.ts. */
  nextWriteLost: boolean
  nextWriteMisdirected: boolean
}

export interface DiskHooks {
  readonly random: SeededRandom
  readonly conditions: DiskConditions
  /** Before (0), during (1) or after (2) a call: true = the process dies here. */
  crashHere(operation: DiskOperation, moment: 0 | 1 | 2): boolean
  /** A call failed because a fault was drawn. */
  injected(operation: DiskOperation, code: 'EIO' | 'ENOSPC'): void
  /** A call went on after it had been refused. */
  outlasted(operation: DiskOperation): void
  /** Something became durable. */
  synced(): void
  damaged(kind: 'lostWrite' | 'misdirectedWrite', path: string, position: number): void
}

const SLAB_BYTES = 64 * 1024
let slab = new Uint8Array(SLAB_BYTES)
let slabUsed = 0

/** A copy. Small ones share memory: asking for new memory costs more than copying a sector. */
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

/** Of what a reader may stop at with a promise or two. */
const SMALLEST_RECORD_BYTES = 12

/** What a sync does to the disk. */
interface Syncing {
  /** What is there now is what it makes durable: up to this. */
  begin(): number
  done(upTo: number): void
  failed(upTo: number): void
}

/** A sync under way. */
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

/** The FileSystem port of one life. Once that life is over, no call of it settles and no write of it arrives. */
export class DiskPort implements FileSystem {
  readonly scheduler: Scheduler
  readonly owner: EventOwner
  readonly disk: SimDisk
  readonly hooks: DiskHooks
  readonly refusals: Refusals
  /** Syncs and slow calls under way. */
  busy = 0
  /** Of them, on the file of a snapshot that is being received. */
  receiving = 0
  /** Reads of a slow disk under way. */
  reading = 0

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
    return this.call('rename', from, () => this.disk.rename(from, to))
  }

  remove(path: string): Promise<void> {
    return this.call('remove', path, () => this.disk.remove(path))
  }

  syncDirectory(path: string): Promise<void> {
    return this.sync('syncDirectory', path, {
      begin: () => this.disk.changeCount(path),
      done: (upTo) => this.disk.syncNames(path, upTo),
      failed: nothing,
    })
  }

  /** A call that is over at once, or after a while when the disk is slow. Its effect comes first, its answer later. */
  call<T>(operation: DiskOperation, path: string, effect: () => T): Promise<T> {
    const { hooks, scheduler, owner } = this
    if (!owner.alive || hooks.crashHere(operation, 0)) return never()
    scheduler.activity++
    scheduler.unsettled = true
    if (this.refusals.isRefused(operation)) {
      const giveUp = (): Promise<T> => Promise.reject(ioError(operation, path, 'a passing error'))
      return this.refusals.outlast(operation).then(() => this.call(operation, path, effect), giveUp)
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
    // One call of a piece, or behind the last one: all of them together would take longer than anything that goes on meanwhile.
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

  /** Whoever gets bytes may walk through them record by record, a promise or two for each. */
  #expectReader(result: unknown): void {
    if (!(result instanceof Uint8Array)) return
    const { scheduler } = this
    let content = result.length
    while (content > 0 && result[content - 1] === 0) content--
    scheduler.patience = Math.max(scheduler.patience, USUAL_PATIENCE + Math.ceil(content / SMALLEST_RECORD_BYTES))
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
          // The process may have died with the last of it.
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
    const sync: Sync = { operation, path, syncing, upTo, resolve: nothing, reject: nothing }
    scheduler.give(scheduler.nowMs + syncMinMs + tailMs, owner, this.#synced, sync)
    return new Promise((resolve, reject) => {
      sync.resolve = resolve
      sync.reject = reject
    })
  }

  readonly #synced = ({ operation, path, syncing, upTo, resolve, reject }: Sync): void => {
    const { hooks, scheduler, owner } = this
    this.busy--
    scheduler.activity++
    scheduler.unsettled = true
    try {
      this.#complete(operation, path, syncing, upTo)
      hooks.crashHere(operation, 2)
      // The process may have died with the last of it.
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

  /** The member waits for the disk. Null when it is done; whoever died of it hears nothing any more. */
  syncAtOnce(path: string, syncing: Syncing): Promise<void> | null {
    const { hooks, scheduler, owner } = this
    if (!owner.alive || hooks.crashHere('datasync', 0)) return never()
    scheduler.activity++
    const upTo = syncing.begin()
    if (hooks.crashHere('datasync', 1)) return never()
    this.#complete('datasync', path, syncing, upTo)
    return hooks.crashHere('datasync', 2) ? never() : null
  }

  /** Throws if a fault is drawn for this call. */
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
    // These errors are transient. To the engine, two in a row mean a bad sector.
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
    const failure = this.#failure()
    if (failure !== null) {
      file.write(position, data.slice(0, data.length >>> 1))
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

  /** Where the bytes really land on the platter: null = where they should, -1 = nowhere. */
  #misdirection(conditions: DiskConditions, position: number, length: number): number | null {
    const { hooks } = this.#port
    if (conditions.nextWriteLost) {
      conditions.nextWriteLost = false
      hooks.damaged('lostWrite', this.path, position)
      return NOWHERE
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

  /** One for all syncs of the file. */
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
