/** The crash model of MemoryFileSystem and of the simulator: a file's visible bytes, its durable bytes, and the writes between them. */
import type { Random } from '../../ports/clock.js'
import { FileImage, type FileWrite } from './file-image.js'

/**
 * What a crash does to changes that were not synced. The outcome is chosen separately for each file and each directory.
 * - `lost`: all changes are lost.
 * - `kept`: all changes survive, as when only the process dies.
 * - `prefix`: the first few changes survive.
 * - `subset`: a random subset survives, because the disk reorders writes.
 * - `torn`: like `subset`, but only random 512-byte sectors of each write survive, and a few of them hold garbage.
 * - `mixed`: one of these modes for each file.
 */
export type CrashMode = 'lost' | 'kept' | 'prefix' | 'subset' | 'torn' | 'mixed'
export const CRASH_MODES: readonly CrashMode[] = ['lost', 'kept', 'prefix', 'subset', 'torn', 'mixed']

const SECTOR_BYTES = 512
const GARBAGE_PROBABILITY = 0.1

export class MemoryFile {
  readonly live = new FileImage()
  readonly durable = new FileImage()
  pending: FileWrite[] = []
  /** The number of writes that are no longer pending. */
  #settled = 0

  /** The number of writes so far. A sync that starts now covers all of them. */
  get writeCount(): number {
    return this.#settled + this.pending.length
  }

  read(position: number, length: number): Uint8Array {
    return this.live.read(position, length)
  }

  /** Writes `data` without copying it. */
  write(position: number, data: Uint8Array, misdirectedTo: number | null = null): void {
    this.live.write(position, data)
    this.pending.push({ position, data, misdirectedTo })
  }

  resize(size: number): void {
    this.live.resize(size)
    this.pending.push({ size })
  }

  sync(upTo: number): void {
    for (const write of this.take(upTo)) this.durable.apply(write)
  }

  /** Drops the first `upTo` writes, as Linux does after a failed fsync: they stay visible, but never reach the disk. */
  forget(upTo: number): void {
    this.take(upTo)
  }

  protected take(upTo: number): FileWrite[] {
    const taken = this.pending.splice(0, Math.max(0, upTo - this.#settled))
    this.#settled += taken.length
    return taken
  }

  crash(mode: CrashMode, random: Random): void {
    const actual = settle(mode, random)
    for (const write of survivingChanges(this.take(Infinity), actual, random)) {
      if (actual === 'torn' && 'data' in write) this.#applyTorn(write.position, write.data, random)
      else this.durable.apply(write)
    }
    this.live.copyFrom(this.durable)
  }

  #applyTorn(position: number, data: Uint8Array, random: Random): void {
    // The new length may survive without the data.
    if (random.next() < 0.5 && position + data.length > this.durable.size) this.durable.resize(position + data.length)
    for (let from = 0; from < data.length;) {
      const to = Math.min(data.length, from + SECTOR_BYTES - ((position + from) % SECTOR_BYTES))
      if (random.next() < 0.5) {
        const sector = data.slice(from, to)
        if (random.next() < GARBAGE_PROBABILITY) for (let at = 0; at < sector.length; at++) sector[at] = Math.floor(random.next() * 256)
        this.durable.write(position + from, sector)
      }
      from = to
    }
  }

  /** Corrupts one bit, both on disk and in the page cache. */
  flip(position: number, bit: number): void {
    this.live.flip(position, bit)
    this.durable.flip(position, bit)
  }

  fork(): MemoryFile {
    const copy = new MemoryFile()
    copy.live.copyFrom(this.live)
    copy.durable.copyFrom(this.durable)
    copy.pending = [...this.pending]
    copy.#settled = this.#settled
    return copy
  }
}

const PLAIN_MODES = ['lost', 'kept', 'prefix', 'subset', 'torn'] as const

function settle(mode: CrashMode, random: Random): CrashMode {
  return mode === 'mixed' ? (PLAIN_MODES[Math.floor(random.next() * PLAIN_MODES.length)] ?? 'lost') : mode
}

export function survivingChanges<Change>(changes: readonly Change[], mode: CrashMode, random: Random): Change[] {
  switch (settle(mode, random)) {
    case 'lost':
      return []
    case 'kept':
      return [...changes]
    case 'prefix':
      return changes.slice(0, Math.floor(random.next() * (changes.length + 1)))
    default:
      return changes.filter(() => random.next() < 0.5)
  }
}
