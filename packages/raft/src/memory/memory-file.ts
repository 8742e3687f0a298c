/** The crash model of MemoryFileSystem and of the simulator: a file's visible bytes, its durable bytes, and the writes between them. */
import type { Random } from '../ports/clock.js'
import { FileImage, type FileWrite } from './file-image.js'

/**
 * What a crash does to changes that were not synced. Each file, and the names of each directory, are decided on their own.
 * - `lost`: all gone.
 * - `kept`: all there, as after the death of the process alone.
 * - `prefix`: the first few are there.
 * - `subset`: any of them are there (the disk reorders).
 * - `torn`: as subset, and of each write any 512-byte sectors; a few sectors that were being written hold garbage.
 * - `mixed`: one of these for each file.
 */
export type CrashMode = 'lost' | 'kept' | 'prefix' | 'subset' | 'torn' | 'mixed'
export const CRASH_MODES: readonly CrashMode[] = ['lost', 'kept', 'prefix', 'subset', 'torn', 'mixed']

const SECTOR_BYTES = 512
const GARBAGE_PROBABILITY = 0.1

export class MemoryFile {
  readonly live = new FileImage()
  readonly durable = new FileImage()
  /** The writes that are not synced yet, in order. */
  pending: FileWrite[] = []
  /** The number of writes before those. */
  #settled = 0

  /** The number of writes so far, all of which a sync that starts now covers. */
  get writeCount(): number {
    return this.#settled + this.pending.length
  }

  read(position: number, length: number): Uint8Array {
    return this.live.read(position, length)
  }

  /** Keeps `data`. */
  write(position: number, data: Uint8Array, misdirectedTo: number | null = null): void {
    this.live.write(position, data)
    this.pending.push({ position, data, misdirectedTo })
  }

  resize(size: number): void {
    this.live.resize(size)
    this.pending.push({ size })
  }

  /** Makes the first `upTo` writes durable. */
  sync(upTo: number): void {
    for (const write of this.take(upTo)) this.durable.apply(write)
  }

  /** As Linux does after a failed fsync: the pages count as clean. They stay visible, and never reach the disk. */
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
    for (let from = 0; from < data.length; ) {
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

/** Which of the changes that were not synced survive a crash, in order. */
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
