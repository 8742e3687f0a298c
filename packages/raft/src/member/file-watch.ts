/**
 * Detects that another program has removed, replaced, truncated or overwritten a file that the member uses. An open file still accepts
 * writes, so the member would otherwise acknowledge data that a restart cannot find.
 *
 * All file operations of a member pass through this file system. During a run it holds a descriptor of every file that was opened, and
 * inspects them once a second, before each open, and after each failure.
 *
 *  - A removed or replaced file is copied back from that descriptor. Its syncs wait until it is durable again.
 *  - A small file that was changed in place is rewritten from memory.
 *  - The bytes of any other file are lost, and `onLost` must get the data from elsewhere.
 *
 * If no file is left at its path, the whole directory was removed, moved or replaced. It may now belong to another member, so every later
 * change is refused.
 */
import { BalsaError, messageOf } from '../base/errors.js'
import { IDENTITY_NAME } from '../log/identity-file.js'
import type { Clock, Timer } from '../ports/clock.js'
import type { FileHandle, FileSystem } from '../ports/file-system.js'
import { isDiskFull, isOutOfDescriptors } from '../space/disk-space.js'
import type { MemberPorts } from './options.js'
import { type HeldFile, parentOf, type Touch, WatchedFile } from './watched-file.js'

const INTERVAL_MS = 1000
/** The delay before a restore. It lets the other program finish, in case it is removing the whole directory. */
const SETTLE_MS = 250

export interface FileWatchHandlers {
  onDirectoryGone(): void
  /** Called when a file's contents cannot be restored. Must not reject. */
  onLost(path: string): Promise<void>
  /** Called when an error prevents restoring a file. */
  onFailed(error: BalsaError): void
}

type Ports = Pick<MemberPorts, 'fileSystem' | 'directory' | 'logger' | 'holdFile'> & { readonly clock: Clock }

export class FileWatch implements FileSystem {
  readonly #ports: Ports
  readonly #inner: FileSystem
  readonly #files = new Map<string, WatchedFile>()
  /** The paths that the member is renaming, replacing or removing. */
  readonly #inFlight: string[] = []
  /** Null while the watch is stopped. */
  #handlers: FileWatchHandlers | null = null
  #timer: Timer | null = null
  #restoring: Promise<void> | null = null
  #losses: Promise<unknown> = Promise.resolve()
  #waitsOutShortages = true
  /** Whether the whole directory is gone. `stop` keeps it set, so that the final checkpoint, which comes later, is refused too. */
  #isGone = false

  constructor(ports: Ports) {
    this.#ports = ports
    this.#inner = ports.fileSystem
  }

  start(handlers: FileWatchHandlers): void {
    this.#handlers = handlers
    this.#waitsOutShortages = true
    this.#tick()
  }

  #tick(): void {
    this.#timer = this.#ports.clock.setTimer(INTERVAL_MS, () => {
      this.#tick()
      for (const file of this.#files.values()) this.#holdIfNeeded(file)
      void this.#check()
    })
  }

  /** Restores every file that another program has changed so far, without waiting for disk space or descriptors. */
  async settle(): Promise<void> {
    this.#waitsOutShortages = false
    await this.#restoring
    await this.#check()
    await this.#losses
  }

  async stop(): Promise<void> {
    this.#timer?.cancel()
    await this.settle()
    this.#handlers = null
    for (const file of this.#files.values()) this.#forget(file)
  }

  /** Starts watching a file. Files that the member opens are added automatically. */
  watch(path: string): WatchedFile | null {
    const known = this.#files.get(path)
    if (known !== undefined) return known
    if (this.#handlers === null || this.#isGone || this.#inFlight.includes(path)) return null
    const file = new WatchedFile(path)
    this.#files.set(path, file)
    this.#holdIfNeeded(file)
    return file
  }

  readonly #hold = (path: string): HeldFile | null => this.#ports.holdFile?.(path) ?? null

  #holdIfNeeded(file: WatchedFile): void {
    if (file.held !== null || file.busy > 0 || file.restoring !== null) return
    file.held = this.#hold(file.path)
    file.learn()
  }

  #forget(file: WatchedFile | undefined): void {
    if (file === undefined) return
    file.held?.release()
    file.held = null
    if (this.#files.get(file.path) === file) this.#files.delete(file.path)
  }

  /** Starts restoring the files that another program has changed. Returns null if there are none. Never rejects. */
  #check(): Promise<void> | null {
    if (this.#restoring !== null || this.#handlers === null) return this.#restoring
    const touched = [...this.#files.values()].filter((file) => file.inspect() !== null)
    if (touched.length === 0) return null
    const restoring = this.#restoreAll(touched, this.#handlers).finally(() => {
      this.#restoring = null
      for (const file of touched) file.restoring = null
    })
    for (const file of touched) file.restoring = restoring
    this.#restoring = restoring
    return restoring
  }

  async #restoreAll(touched: readonly WatchedFile[], handlers: FileWatchHandlers): Promise<void> {
    const countUnlinked = (): number => [...this.#files.values()].filter((file) => file.inspect() === 'unlinked').length
    for (let before = -1, now = countUnlinked(); now > before; [before, now] = [now, countUnlinked()]) await this.#sleep(SETTLE_MS)
    const { directory } = this.#ports
    const own = [...this.#files.values()].filter(({ held, path }) => held !== null && parentOf(path) === directory)
    if (own.length > 0 && own.every(({ held, path }) => held?.status(path)?.isAtPath === false)) {
      this.#isGone = true
      for (const file of this.#files.values()) this.#forget(file)
      return handlers.onDirectoryGone()
    }
    for (const file of touched) {
      const touch = file.inspect()
      if (touch === null) continue
      try {
        await this.#restore(file, touch, handlers)
      } catch (cause) {
        file.isIgnored = true
        const message = `${file.path} was touched by another program, and cannot be written again: ${messageOf(cause)}`
        handlers.onFailed(new BalsaError('IO_ERROR', message, { cause }))
      }
    }
  }

  async #restore(file: WatchedFile, touch: Touch, handlers: FileWatchHandlers): Promise<void> {
    const { logger } = this.#ports
    const { path } = file
    const what = touch === 'unlinked' ? 'removed or replaced' : 'cut or overwritten'
    logger.error({ file: path }, `repair: another program has ${what} ${path}; keep clean-up jobs away from the data directory`)
    const isAtPath = file.held?.status(path)?.isAtPath === true
    const canRestore = touch === 'unlinked' || file.canRewrite
    const restore = () => (isAtPath ? file.rewrite(this.#inner).then(() => true) : file.relink(this.#inner, this.#hold))
    if (!canRestore || !(await this.#retryOnShortage(restore))) {
      file.isIgnored = true
      file.isLost = true
      this.#losses = Promise.all([this.#losses, handlers.onLost(path)])
      return
    }
    // Some file systems have unstable inode numbers. Stop watching a file that still seems unlinked after it was restored.
    file.isIgnored = file.inspect() === 'unlinked' && (await this.#inner.exists(path))
    logger.warn({ file: path }, `repair: wrote ${path} again after another program had ${what} it; no data is lost`)
  }

  async #retryOnShortage<Result>(work: () => Promise<Result>): Promise<Result> {
    for (;;) {
      try {
        return await work()
      } catch (error) {
        if (!this.#waitsOutShortages || !(isDiskFull(error) || isOutOfDescriptors(error))) throw error
      }
      await this.#sleep(INTERVAL_MS)
    }
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#ports.clock.setTimer(ms, resolve))
  }

  /** If another program has changed the file, waits until it is restored. */
  async #intact(path: string): Promise<void> {
    const file = this.#files.get(path)
    if (file === undefined) return
    while (file.restoring !== null || (this.#handlers !== null && file.inspect() !== null)) await (file.restoring ?? this.#check())
  }

  /** Runs an operation. If it fails and a watched file needs restoring, retries it once after the restore. */
  async #orAfterRestoring<Result>(operation: () => Promise<Result>): Promise<Result> {
    try {
      return await operation()
    } catch (error) {
      const restoring = this.#check()
      if (restoring === null) throw error
      await restoring
      return operation()
    }
  }

  #requireDirectory(path: string): void {
    if (this.#isGone) throw new BalsaError('IO_ERROR', `cannot change ${path}: ${this.#ports.directory} was removed, moved or replaced`)
  }

  async open(path: string, mode: 'read' | 'readwrite' | 'create'): Promise<FileHandle> {
    // Check the directory before creating a file. In a replaced directory, the new file would look intact and hide the replacement.
    if (mode === 'create') await this.#intact(`${this.#ports.directory}/${IDENTITY_NAME}`)
    await this.#intact(path)
    const handle = await this.#orAfterRestoring(() => {
      if (mode !== 'read') this.#requireDirectory(path)
      return this.#inner.open(path, mode)
    })
    if (mode === 'create') this.#forget(this.#files.get(path))
    const file = this.watch(path)
    if (file === null || mode === 'read') return handle
    // Stop checking a file that has two writers, because its contents cannot be tracked.
    file.isIgnored ||= file.writer !== null
    return file.writer === null ? new WritingHandle(file, handle) : handle
  }

  async exists(path: string): Promise<boolean> {
    await this.#intact(path)
    return this.#inner.exists(path)
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#intact(to)
    await this.#orAfterRestoring(async () => {
      await this.#intact(from)
      const file = this.#files.get(from)
      await this.#unlinking(to, () =>
        whileBusy(file, async () => {
          await this.#changing(from, () => this.#inner.rename(from, to))
          if (file === undefined || !this.#files.delete(from)) return
          file.path = to
          // A temporary file's lost bytes were ignored. They matter under its final name, so let the next inspection report the loss.
          if (file.isLost) file.isIgnored = false
          this.#files.set(to, file)
        }),
      )
    })
  }

  async remove(path: string): Promise<void> {
    await this.#intact(path)
    try {
      await this.#unlinking(path, () => this.#inner.remove(path))
    } catch (error) {
      if (this.#isGone || (await this.#inner.exists(path).catch(() => true))) throw error
      // Another program has removed it first.
      this.#forget(this.#files.get(path))
    }
  }

  /** Closes the watch's descriptor, then unlinks. Windows cannot replace an open file, and elsewhere an open file keeps its blocks. */
  async #unlinking(path: string, operation: () => Promise<void>): Promise<void> {
    this.#requireDirectory(path)
    const file = this.#files.get(path)
    this.#forget(file)
    try {
      await this.#changing(path, operation)
    } catch (error) {
      if (file !== undefined && this.#handlers !== null) this.#files.set(path, file)
      throw error
    }
  }

  /** Runs the member's own change to `path`. No open starts watching the path meanwhile, or the watch would undo the change. */
  async #changing(path: string, operation: () => Promise<void>): Promise<void> {
    this.#inFlight.push(path)
    try {
      await operation()
    } finally {
      this.#inFlight.splice(this.#inFlight.indexOf(path), 1)
    }
  }

  list(directory: string): Promise<readonly string[]> {
    return this.#orAfterRestoring(() => this.#inner.list(directory))
  }

  async makeDirectory(directory: string): Promise<void> {
    this.#requireDirectory(directory)
    await this.#inner.makeDirectory(directory)
  }

  syncDirectory(directory: string): Promise<void> {
    return this.#inner.syncDirectory(directory)
  }
}

async function whileBusy(file: WatchedFile | undefined, work: () => Promise<void>): Promise<void> {
  if (file === undefined) return work()
  file.busy++
  try {
    await work()
  } finally {
    file.busy--
  }
}

/** A handle that switches to the restored copy of its file. Its syncs wait while a restore is in progress. */
class WritingHandle implements FileHandle {
  readonly path: string
  readonly readSync?: (position: number, into: Uint8Array) => number
  readonly #file: WatchedFile
  readonly #first: FileHandle
  #isClosed = false

  constructor(file: WatchedFile, handle: FileHandle) {
    this.path = handle.path
    this.#file = file
    this.#first = handle
    file.opened(handle)
    if (handle.readSync !== undefined) this.readSync = (position, into) => this.#current.readSync?.(position, into) ?? 0
  }

  /** The handle to use. After `close` that is the original, closed handle, which refuses every call. */
  get #current(): FileHandle {
    return (this.#isClosed ? null : this.#file.writer) ?? this.#first
  }

  #whenRestored<Result>(call: () => Promise<Result>): Promise<Result> {
    return this.#file.restoring?.then(() => this.#whenRestored(call)) ?? call()
  }

  write(position: number, data: Uint8Array): void {
    this.#file.write(this.#current, position, data)
  }

  datasync(): Promise<void> | null {
    return this.#file.restoring === null ? this.#current.datasync() : this.#whenRestored(async () => void (await this.#current.datasync()))
  }

  size(): Promise<number> {
    return this.#whenRestored(() => this.#current.size())
  }

  read(position: number, length: number, memory?: Uint8Array): Promise<Uint8Array> {
    return this.#whenRestored(() => this.#current.read(position, length, memory))
  }

  truncate(size: number): Promise<void> {
    return this.#whenRestored(() => whileBusy(this.#file, () => this.#current.truncate(size).finally(() => this.#file.learn())))
  }

  close(): Promise<void> {
    return this.#whenRestored(() => {
      const handle = this.#current
      if (!this.#isClosed) this.#file.closed()
      this.#isClosed = true
      return handle.close()
    })
  }
}
