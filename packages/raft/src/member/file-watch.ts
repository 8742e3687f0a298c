/**
 * Detects that another program has removed, replaced, truncated or overwritten a file that the member uses. An open file still accepts
 * writes, so the member would otherwise acknowledge data that a restart cannot find.
 *
 * All file operations of a member pass through this file system. During a run it holds a descriptor of each opened file and its directory,
 * and inspects them once a second, before each use of a path, and after each failure. Every finding has the same reaction:
 *
 *  1. All file operations wait, so the member acknowledges nothing.
 *  2. If a directory is gone, the member stops. Its files may live on at another path, so a new directory would fork the log.
 *  3. Otherwise the files are rebuilt from what is still open. `onLost` must get the rest from the state in memory, or from the peers.
 */
import { BalsaError, messageOf } from '@balsa/util/internal'
import { IDENTITY_NAME } from '../log/identity-file.js'
import type { Timer } from '../ports/clock.js'
import type { FileHandle, FileSystem } from '../ports/file-system.js'
import { isShortage, Shortage } from '../space/disk-space.js'
import type { MemberPorts } from './options.js'
import { type HeldFile, parentOf, WatchedFile } from './watched-file.js'
import { scheduleFileCheck } from './watches.js'
import { StorageEvent } from './storage-events.js'

/** The delay before a rebuild. It lets the other program finish, in case it is removing the whole directory. */
const SETTLE_MS = 250

/** No handler may reject. */
export interface FileWatchHandlers {
  /** Must stop the member. Operations in these directories wait until it resolves, and then fail. */
  onGone(directories: readonly string[]): Promise<void>
  /** Called when a file's bytes are no longer open. */
  onLost(path: string): Promise<void>
  /** Called when an error prevents a rebuild. */
  onFailed(error: BalsaError): void
}

type Ports = Pick<MemberPorts, 'fileSystem' | 'directory' | 'logger' | 'holdFile' | 'clock' | 'nextFileCheck'>

const refusal = (directory: string): BalsaError => new BalsaError('IO_ERROR', `${directory} was removed, moved or replaced`)

export class FileWatch implements FileSystem {
  readonly #ports: Ports
  readonly #inner: FileSystem
  readonly #shortage: Shortage
  readonly #files = new Map<string, WatchedFile>()
  /** Every directory that any run has used, with its descriptor during a run. */
  readonly #directories = new Map<string, HeldFile | null>()
  /** The directories that are gone. `stop` keeps them, so that the final checkpoint, which comes later, is refused too. */
  #gone: readonly string[] = []
  /** The paths that the member itself is changing. They are not inspected meanwhile. */
  readonly #changing: string[] = []
  /** Null while nothing is inspected. */
  #handlers: FileWatchHandlers | null = null
  #timer: Timer | null = null
  #reaction: Promise<void> | null = null
  /** The files that the reaction rebuilds. */
  #rebuilding: readonly WatchedFile[] = []
  /** Holds back the use of all other files. It opens early if the rebuild lacks space, because the member must be able to free some. */
  #gate: Promise<void> | null = null
  #openGate = (): void => undefined
  #losses: Promise<unknown> = Promise.resolve()
  #stopping: Promise<void> | null = null

  constructor(ports: Ports) {
    this.#ports = ports
    this.#inner = ports.fileSystem
    this.#shortage = new Shortage(ports.clock, () => this.#openGate(), isShortage)
  }

  start(handlers: FileWatchHandlers): void {
    this.#handlers = handlers
    this.#shortage.start()
    this.#tick()
  }

  #tick(): void {
    this.#timer = scheduleFileCheck(this.#ports, () => {
      this.#tick()
      for (const path of this.#files.keys()) this.watch(path)
      void this.#check()
    })
  }

  /** Reacts to everything that another program has done so far, without waiting for disk space or descriptors. */
  async settle(): Promise<void> {
    this.#shortage.close()
    await this.#reaction
    await this.#check()
    await Promise.all([this.#losses, this.#stopping])
  }

  async stop(): Promise<void> {
    this.#timer?.cancel()
    await this.settle()
    this.#handlers = null
    for (const path of this.#files.keys()) this.#forget(path)
    for (const [directory, held] of this.#directories) {
      held?.release()
      this.#directories.set(directory, null)
    }
  }

  /** Starts watching a file. Files that the member opens are added automatically. */
  watch(path: string): WatchedFile | undefined {
    const { holdFile } = this.#ports
    if (this.#handlers === null || holdFile === undefined || this.#changing.includes(path)) return this.#files.get(path)
    const [file, directory] = [this.#files.get(path) ?? new WatchedFile(path, holdFile), parentOf(path)]
    this.#files.set(path, file)
    // The dot makes the path follow a symbolic link to the directory.
    this.#directories.set(directory, this.#directories.get(directory) ?? holdFile(`${directory}/.`))
    file.hold()
    return file
  }

  #forget(path: string): void {
    this.#files.get(path)?.release()
    this.#files.delete(path)
  }

  readonly #isTouched = (path: string): boolean => !this.#changing.includes(path) && (this.#files.get(path)?.inspect() ?? null) !== null
  readonly #hasMoved = (directory: string): boolean => this.#directories.get(directory)?.status(`${directory}/.`)?.isAtPath === false

  /** Starts the reaction if one of `paths` needs it. Returns the reaction in progress, if any. Never rejects. */
  #check(paths: readonly string[] = [...this.#files.keys()]): Promise<void> | null {
    const handlers = this.#handlers
    if (this.#reaction !== null || handlers === null) return this.#reaction
    if (!paths.some(this.#isTouched) && ![...this.#directories.keys()].some(this.#hasMoved)) return null
    this.#gate = new Promise((resolve) => (this.#openGate = () => resolve(void (this.#gate = null))))
    this.#reaction = this.#react(handlers).finally(() => {
      this.#reaction = null
      this.#openGate()
    })
    return this.#reaction
  }

  /** What a use of `paths` has to wait for. */
  #pause(paths: readonly string[]): Promise<void> | null {
    if (this.#reaction === null || this.#gate !== null) return this.#gate
    return this.#rebuilding.some(({ path }) => paths.includes(path)) || paths.some(this.#isTouched) ? this.#reaction : null
  }

  async #react(handlers: FileWatchHandlers): Promise<void> {
    const { clock, directory } = this.#ports
    let touched = this.#touched()
    for (let before = -1; touched.length > before; [before, touched] = [touched.length, this.#touched()])
      await new Promise<void>((resolve) => clock.setTimer(SETTLE_MS, resolve))
    // An emptied data directory counts as gone: it has lost its lock, and may now belong to another member.
    const own = [...this.#files.values()].filter(({ path }) => parentOf(path) === directory).flatMap(({ isAtPath }) => isAtPath ?? [])
    const isEmptied = own.length > 0 && !own.includes(true)
    this.#gone = [...this.#directories.keys()].filter((each) => isEmptied || this.#hasMoved(each)).sort()
    if (this.#gone.length === 0) return this.#rebuild(touched, handlers)
    this.#handlers = null
    this.#stopping = handlers.onGone(this.#gone)
  }

  #touched(): WatchedFile[] {
    return [...this.#files.values()].filter(({ path }) => this.#isTouched(path))
  }

  async #rebuild(files: readonly WatchedFile[], handlers: FileWatchHandlers): Promise<void> {
    const { logger } = this.#ports
    this.#rebuilding = files
    for (const file of files) {
      const { path } = file
      const what = file.inspect() ?? 'changed'
      const fields = { event: StorageEvent.touchedFile, file: path }
      logger.error(fields, `repair: another program has ${what} ${path}; keep clean-up jobs away from the data directory`)
      try {
        if (await this.#shortage.retry(() => file.rebuild(this.#inner)))
          logger.warn(fields, `repair: wrote ${path} again after another program had ${what} it; no data is lost`)
        else this.#losses = Promise.all([this.#losses, handlers.onLost(path)])
      } catch (cause) {
        file.isIgnored = true
        const message = `${path} was touched by another program, and cannot be written again: ${messageOf(cause)}`
        handlers.onFailed(new BalsaError('IO_ERROR', message, { cause }))
      }
    }
  }

  /** Runs an operation once `paths` are intact. If it fails because of another program, repeats it after the reaction. */
  async #use<Result>(paths: readonly string[], operation: () => Promise<Result>): Promise<Result> {
    for (let isFirst = true; ; isFirst = false) {
      while (this.#check(paths) !== null && this.#pause(paths) !== null) await this.#pause(paths)
      const gone = this.#gone.find((directory) => paths.some((path) => `${path}/`.startsWith(`${directory}/`)))
      if (gone !== undefined) throw await Promise.resolve(this.#stopping).then(() => refusal(gone))
      try {
        return await operation()
      } catch (error) {
        if (!isFirst || (this.#check() === null && this.#gone.length === 0)) throw error
      }
    }
  }

  #change<Result>(paths: readonly string[], operation: () => Promise<Result>): Promise<Result> {
    // Inspect the identity file too, because a new file would hide that the directory was emptied.
    return this.#use([...paths, `${this.#ports.directory}/${IDENTITY_NAME}`], async () => {
      this.#changing.push(...paths)
      try {
        return await operation()
      } finally {
        for (const path of paths) this.#changing.splice(this.#changing.indexOf(path), 1)
      }
    })
  }

  async open(path: string, mode: 'read' | 'readwrite' | 'create'): Promise<FileHandle> {
    const open = (): Promise<FileHandle> => this.#inner.open(path, mode)
    const handle = await (mode === 'read' ? this.#use([path], open) : this.#change([path], open))
    if (mode === 'create') this.#forget(path)
    const file = this.watch(path)
    return file === undefined || mode === 'read' ? handle : file.writeThrough(handle, () => this.#pause([file.path]))
  }

  rename(from: string, to: string): Promise<void> {
    return this.#change([from, to], async () => {
      // Close the descriptor first. Windows cannot replace an open file, and elsewhere an open file keeps its blocks.
      this.#files.get(to)?.release()
      await this.#inner.rename(from, to)
      const file = this.#files.get(from)
      for (const path of [from, to]) this.#files.delete(path)
      if (file !== undefined) this.#files.set(to, file.renamed(to))
    })
  }

  remove(path: string): Promise<void> {
    return this.#change([path], async () => {
      this.#forget(path)
      await this.#inner.remove(path).catch(async (error: unknown) => {
        // Ignore the error if another program has removed the file first.
        if (await this.#inner.exists(path).catch(() => true)) throw error
      })
    })
  }

  makeDirectory(directory: string): Promise<void> {
    return this.#change([directory], async () => {
      if (this.#directories.has(directory) && !(await this.#inner.exists(directory))) throw refusal(directory)
      await this.#inner.makeDirectory(directory)
    })
  }

  syncDirectory(directory: string): Promise<void> {
    // A failed sync is never repeated. Only delay its error, because the reaction needs a running member.
    return this.#inner.syncDirectory(directory).catch(async (error: unknown) => {
      await this.#check()
      if (this.#gone.includes(directory)) await this.#stopping
      throw error
    })
  }

  readonly exists: FileSystem['exists'] = (path) => this.#use([path], () => this.#inner.exists(path))
  readonly list: FileSystem['list'] = (directory) => this.#use([directory], () => this.#inner.list(directory))
}
