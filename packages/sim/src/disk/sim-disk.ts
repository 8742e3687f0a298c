import type { CrashMode, SeededRandom } from '@balsa/raft'
import { type HeldFile, MemoryVolume } from '@balsa/raft/internal'
import { DurableLog } from './durable-log.js'
import { type DiskVersion, SimFile } from './sim-file.js'

/** How a crash treats what was not synced: shares of the ways, each file and each directory choosing for itself. */
export interface CrashStyle {
  readonly lost: number
  readonly prefix: number
  readonly subset: number
  readonly torn: number
}

/** The disk of one member: survives its lives. Directories themselves are durable at once, names and bytes only after a sync. */
export class SimDisk extends MemoryVolume<SimFile> {
  readonly log = new DurableLog()
  readonly #version: DiskVersion
  /** What `log` was read from. */
  #readVersion = -1
  #readNames = -1

  /** Where the log and the snapshots are. */
  readonly home: string

  constructor(home: string) {
    const version = { value: 0 }
    super(() => new SimFile(version))
    this.#version = version
    this.home = home
  }

  /** The log as it stands on the platter now. */
  durableLog(): DurableLog {
    if (this.#version.value === this.#readVersion && this.namesVersion === this.#readNames) return this.log
    const home = this.directories.get(this.home)
    if (home !== undefined) this.log.refresh(home.durable, this.namesVersion)
    this.#readVersion = this.#version.value
    this.#readNames = this.namesVersion
    return this.log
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

  /** The power goes: what was not synced is lost as `style` says. Returns how many files lost something. */
  crash(style: CrashStyle, random: SeededRandom): number {
    return this.losePower(() => drawLoss(style, random), random)
  }

  /** Only the process dies: the page cache lives on and reaches the platter in its own time. */
  kill(): void {
    for (const [path, { live }] of this.directories) {
      for (const file of live.values()) file.sync(Infinity)
      this.syncNames(path, Infinity)
    }
  }

  /** Takes everything away. */
  wipe(): void {
    this.directories.clear()
    this.namesVersion++
    this.log.refresh(new Map(), this.namesVersion)
  }

  /** Copies the durable files, or the visible ones. The returned function puts the copy back. */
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

  /** Takes a file away, as nobody should. */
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
