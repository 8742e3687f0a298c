import type { CrashMode, SeededRandom } from '@balsa/raft'
import { type HeldFile, MemoryVolume } from '@balsa/raft/internal'
import { DurableLog } from './durable-log.js'
import { type DiskVersion, SimFile } from './sim-file.js'

/** The relative probabilities of the ways in which a crash treats unsynced data. Each file and directory draws independently. */
export interface CrashStyle {
  readonly lost: number
  readonly prefix: number
  readonly subset: number
  readonly torn: number
}

/** One member's disk, which survives restarts. Directories are durable at once, but file names and contents only after an fsync. */
export class SimDisk extends MemoryVolume<SimFile> {
  readonly log = new DurableLog()
  /** A write that would make the files larger than this fails with ENOSPC. */
  capacityBytes = Infinity
  readonly #version: DiskVersion
  /** The content and name versions at which `log` was last refreshed. */
  #readVersion = -1
  #readNames = -1

  /** The directory of the log and the snapshots. */
  readonly home: string

  constructor(home: string) {
    const version = { value: 0 }
    super(() => new SimFile(version))
    this.#version = version
    this.home = home
  }

  /** Returns the current durable log. */
  durableLog(): DurableLog {
    if (this.#version.value === this.#readVersion && this.namesVersion === this.#readNames) return this.log
    const home = this.directories.get(this.home)
    if (home !== undefined) this.log.refresh(home.durable, this.namesVersion)
    this.#readVersion = this.#version.value
    this.#readNames = this.namesVersion
    return this.log
  }

  get fileBytes(): number {
    let bytes = 0
    for (const { live } of this.directories.values()) for (const file of live.values()) bytes += file.live.size
    return bytes
  }

  get freeBytes(): number {
    return this.capacityBytes === Infinity ? Infinity : Math.max(0, this.capacityBytes - this.fileBytes)
  }

  get hasUnsynced(): boolean {
    for (const directory of this.directories.values()) {
      if (directory.pending.length > 0) return true
      for (const file of directory.live.values()) if (file.pending.length > 0) return true
    }
    return false
  }

  durableNames(): readonly string[] {
    return [...(this.directories.get(this.home)?.durable.keys() ?? [])].sort()
  }

  durableFile(name: string): SimFile | undefined {
    return this.directories.get(this.home)?.durable.get(name)
  }

  hold(path: string): HeldFile | null {
    const file = this.file(path)
    if (file === undefined) return null
    return {
      status: (at) => ({ isAtPath: this.file(at) === file, size: file.live.size }),
      read: (position, length) => file.read(position, length),
      release: () => undefined,
    }
  }

  /** Simulates a power failure: unsynced data is lost according to `style`. Returns how many files lost data. */
  crash(style: CrashStyle, random: SeededRandom): number {
    return this.losePower(() => drawLoss(style, random), random)
  }

  /** Simulates a process crash. The page cache survives, so all written data becomes durable. */
  kill(): void {
    for (const [path, { live }] of this.directories) {
      for (const file of live.values()) file.sync(Infinity)
      this.syncNames(path, Infinity)
    }
  }

  /** Erases the disk. */
  wipe(): void {
    this.directories.clear()
    this.namesVersion++
    this.log.refresh(new Map(), this.namesVersion)
  }

  /** Copies the durable files, or the live ones including unsynced data. Returns a function that resets the disk to that copy. */
  checkpoint(view: 'durable' | 'live' = 'durable'): () => void {
    const copies = [...this.directories].flatMap(([path, directory]) =>
      [...directory[view]].map(([name, file]) => ({ path, name, bytes: file[view].read(0, file[view].size) })),
    )
    return () => {
      this.wipe()
      this.makeDirectory(this.home)
      for (const { path, name, bytes } of copies) {
        this.makeDirectory(path)
        this.create(`${path}/${name}`).write(0, bytes)
      }
      this.kill()
    }
  }

  directoriesIn(prefix: string): string[] {
    return [...this.directories.keys()].filter((path) => path.startsWith(prefix))
  }

  /** The names of the directories in one directory. */
  foldersIn(path: string): string[] {
    return [...new Set(this.directoriesIn(`${path}/`).map((each) => each.slice(path.length).split('/')[1] ?? ''))].sort()
  }

  /** Durably deletes a directory with all that it holds. */
  dropDirectory(root: string): void {
    for (const path of [root, ...this.directoriesIn(`${root}/`)]) this.directories.delete(path)
  }

  /** Deletes a file without the member's knowledge. */
  loseFile(name: string, directory: string = this.home): void {
    const home = this.directory(directory)
    home.live.delete(name)
    home.durable.delete(name)
    this.namesVersion++
  }
}

function drawLoss(style: CrashStyle, random: SeededRandom): CrashMode {
  const draw = random.next() * (style.lost + style.prefix + style.subset + style.torn)
  if (draw < style.lost) return 'lost'
  if (draw < style.lost + style.prefix) return 'prefix'
  return draw < style.lost + style.prefix + style.subset ? 'subset' : 'torn'
}
