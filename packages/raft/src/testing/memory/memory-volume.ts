/** The directories of a fake disk. A directory itself is durable at once, and the names in it after a sync. */
import { BalsaError } from '@balsa/util/internal'
import type { Random } from '../../ports/clock.js'
import { type CrashMode, type MemoryFile, survivingChanges } from './memory-file.js'

/** One atomic change in a directory: a creation (`from` is null), a removal (`to` is null) or a rename. */
interface NameChange<File> {
  readonly from: string | null
  readonly to: { readonly name: string; readonly file: File } | null
}

interface Directory<File> {
  readonly live: Map<string, File>
  readonly durable: Map<string, File>
  pending: NameChange<File>[]
  /** The number of earlier changes that are no longer pending. */
  settled: number
}

const parentOf = (path: string): string => path.slice(0, Math.max(0, path.lastIndexOf('/')))
const nameOf = (path: string): string => path.slice(path.lastIndexOf('/') + 1)

export function ioError(operation: string, path: string, code: string): BalsaError {
  return code === 'ENOSPC'
    ? new BalsaError('DISK_FULL', `${operation} ${path}: no space left (ENOSPC)`)
    : new BalsaError('IO_ERROR', `${operation} ${path}: ${code}`)
}

export class MemoryVolume<File extends MemoryFile> {
  protected readonly directories = new Map<string, Directory<File>>()
  /** A counter that increases whenever the durable names may have changed. */
  protected namesVersion = 0
  readonly #newFile: () => File

  constructor(newFile: () => File) {
    this.#newFile = newFile
  }

  get usedBytes(): number {
    let used = 0
    for (const directory of this.directories.values()) for (const file of directory.live.values()) used += file.live.size
    return used
  }

  file(path: string): File | undefined {
    return this.directories.get(parentOf(path))?.live.get(nameOf(path))
  }

  open(path: string): File {
    const file = this.file(path)
    if (file === undefined) throw ioError('open', path, this.directories.has(path) ? 'EISDIR' : 'ENOENT')
    return file
  }

  exists(path: string): boolean {
    return this.directories.has(path) || this.file(path) !== undefined
  }

  list(path: string): string[] {
    return [...this.directory(path).live.keys()].sort()
  }

  makeDirectory(path: string): void {
    for (let at = path; !this.directories.has(at); at = parentOf(at) || at)
      this.directories.set(at, { live: new Map(), durable: new Map(), pending: [], settled: 0 })
  }

  create(path: string): File {
    if (this.file(path) !== undefined) throw ioError('open', path, 'EEXIST')
    const file = this.#newFile()
    this.#change(path, { from: null, to: { name: nameOf(path), file } })
    return file
  }

  rename(from: string, to: string): void {
    if (parentOf(from) !== parentOf(to)) throw ioError('rename', `${from} to ${to}`, 'EXDEV')
    const file = this.file(from)
    if (file === undefined) throw ioError('rename', from, 'ENOENT')
    this.#change(from, { from: nameOf(from), to: { name: nameOf(to), file } })
  }

  remove(path: string): void {
    if (this.file(path) === undefined) throw ioError('remove', path, 'ENOENT')
    this.#change(path, { from: nameOf(path), to: null })
  }

  /** The number of changes in a directory so far. A sync that starts now covers all of them. */
  changeCount(path: string): number {
    const directory = this.directory(path)
    return directory.settled + directory.pending.length
  }

  syncNames(path: string, upTo: number): void {
    const directory = this.directory(path)
    for (const change of this.#take(directory, upTo)) apply(directory.durable, change)
  }

  /** Simulates a power loss, calling `nextMode` for each file and directory. Returns the number of files that had unsynced writes. */
  losePower(nextMode: () => CrashMode, random: Random): number {
    const files = new Set<File>()
    for (const { durable, live, pending } of this.directories.values()) {
      for (const file of [...durable.values(), ...live.values()]) files.add(file)
      // Include files that were created and removed again, which appear only in the pending changes.
      for (const { to } of pending) if (to !== null) files.add(to.file)
    }
    const unsynced = [...files].filter(({ pending }) => pending.length > 0).length
    for (const file of files) file.crash(nextMode(), random)
    for (const directory of this.directories.values()) {
      for (const change of survivingChanges(this.#take(directory, Infinity), nextMode(), random)) apply(directory.durable, change)
      directory.live.clear()
      for (const [name, file] of directory.durable) directory.live.set(name, file)
    }
    this.namesVersion++
    return unsynced
  }

  /** Fills an empty volume with an independent copy, including what is not synced yet. */
  copyFrom(this: MemoryVolume<MemoryFile>, other: MemoryVolume<MemoryFile>): void {
    const copies = new Map<MemoryFile, MemoryFile>()
    const forkOf = (file: MemoryFile): MemoryFile => {
      const copy = copies.get(file) ?? file.fork()
      copies.set(file, copy)
      return copy
    }
    const copyOf = (names: Map<string, MemoryFile>) => new Map([...names].map(([name, file]) => [name, forkOf(file)]))
    for (const [path, { live, durable, pending, settled }] of other.directories) {
      const changes = pending.map(({ from, to }) => ({ from, to: to && { name: to.name, file: forkOf(to.file) } }))
      this.directories.set(path, { live: copyOf(live), durable: copyOf(durable), pending: changes, settled })
    }
  }

  protected directory(path: string, wanted = path): Directory<File> {
    const directory = this.directories.get(path)
    if (directory === undefined) throw ioError('open', wanted, 'ENOENT')
    return directory
  }

  #change(path: string, change: NameChange<File>): void {
    const directory = this.directory(parentOf(path), path)
    apply(directory.live, change)
    directory.pending.push(change)
  }

  #take(directory: Directory<File>, upTo: number): NameChange<File>[] {
    const taken = directory.pending.splice(0, Math.max(0, upTo - directory.settled))
    directory.settled += taken.length
    if (taken.length > 0) this.namesVersion++
    return taken
  }
}

function apply<File>(names: Map<string, File>, { from, to }: NameChange<File>): void {
  if (from !== null) names.delete(from)
  if (to !== null) names.set(to.name, to.file)
}
