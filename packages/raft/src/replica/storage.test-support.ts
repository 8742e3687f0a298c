import { BalsaError } from '@balsa/util/internal'
import type { PersistEffect } from '../core/effects.js'
import type { SnapshotDescription, SnapshotStore, Storage } from '../log/storage.js'
import type { Clock } from '../ports/clock.js'
import type { Entry, LogIndex, SnapshotMeta } from '../base/types.js'
import type { TestDisk } from '../testing/core/test-disk.test-support.js'

const checksumOf = (bytes: Uint8Array): number => bytes.reduce((sum, byte) => (Math.imul(sum, 31) + byte) >>> 0, 7)

function joined(chunks: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(chunks.reduce((sum, chunk) => sum + chunk.length, 0))
  let at = 0
  for (const chunk of chunks) {
    bytes.set(chunk, at)
    at += chunk.length
  }
  return bytes
}

/** An in-memory storage whose durability the test controls. With `manual`, writes wait for {@link complete}, and a crash loses them. */
export class TestStorage implements Storage, SnapshotStore {
  readonly disk: TestDisk
  readonly recovered: Storage['recovered']
  readonly snapshots: SnapshotStore = this
  manual = false
  /** Set to make every write take this long. */
  slow: { readonly clock: Clock; readonly ms: number } | null = null
  /** If set, every persist fails with this error. */
  failure: BalsaError | null = null
  closed = false
  readCalls = 0
  /** Set to hold up `write` before its last step. */
  writeGate: Promise<void> | null = null
  readGate: Promise<void> | null = null
  #waiting: { readonly effect: PersistEffect; readonly resolve: () => void; readonly reject: (error: unknown) => void }[] = []

  constructor(disk: TestDisk) {
    this.disk = disk
    this.recovered = disk.recover()
  }

  get logBytes(): number {
    return this.disk.entries.reduce((sum, entry) => sum + (entry.index > (this.latest?.index ?? 0) ? entry.payload.length + 32 : 0), 0)
  }

  takeTail(): readonly Entry[] {
    return []
  }

  persist(effect: PersistEffect): Promise<void> | null {
    if (this.closed) return Promise.reject(new BalsaError('STOPPED', 'the storage is closed'))
    if (this.failure !== null) return Promise.reject(this.failure)
    this.disk.issue(effect)
    if (!this.manual && this.slow === null && this.#waiting.length === 0) {
      this.#makeDurable(effect)
      return Promise.resolve()
    }
    this.slow?.clock.setTimer(this.slow.ms, () => this.#completeUpTo(effect))
    return new Promise((resolve, reject) => this.#waiting.push({ effect, resolve, reject }))
  }

  #makeDurable({ installSnapshot }: PersistEffect): void {
    const { disk } = this
    if (installSnapshot !== null) {
      if (disk.partial?.meta.index !== installSnapshot.index) throw new Error('installs a file that is not there')
      disk.writeSnapshot(installSnapshot, [disk.partial.bytes], true)
      disk.partial = null
    }
    disk.complete()
  }

  /** Makes all pending writes durable. */
  complete(): void {
    this.#completeUpTo(null)
  }

  #completeUpTo(last: PersistEffect | null): void {
    if (last !== null && !this.#waiting.some(({ effect }) => effect === last)) return
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) {
      this.#makeDurable(next.effect)
      next.resolve()
      if (next.effect === last) return
    }
  }

  /** Simulates a power loss, which discards pending writes. */
  crash(): void {
    this.failPending(new BalsaError('STOPPED', 'power cut'))
  }

  failPending(error: BalsaError): void {
    this.failure = error
    const waiting = this.#waiting
    this.#waiting = []
    for (const { reject } of waiting) reject(error)
  }

  async readEntries(from: LogIndex, to: LogIndex, maxBytes: number): Promise<readonly Entry[]> {
    this.readCalls++
    if (this.readGate !== null) await this.readGate
    const found: Entry[] = []
    let bytes = 0
    for (let index: number = from; index <= to; index++) {
      const entry = this.disk.view.at(index)
      if (entry === undefined) break
      bytes += entry.payload.length
      if (bytes > maxBytes && found.length > 0) break
      found.push(entry)
    }
    return found
  }

  get latest(): SnapshotMeta | null {
    return this.disk.snapshot
  }

  async write(description: SnapshotDescription, chunks: AsyncIterable<Uint8Array> | null, replace = false): Promise<SnapshotMeta> {
    const taken: Uint8Array[] = []
    for await (const chunk of chunks ?? []) taken.push(chunk)
    if (this.writeGate !== null) await this.writeGate
    const bytes = joined(taken)
    const meta = { ...description, sizeBytes: bytes.length, checksum: chunks === null ? 0 : checksumOf(bytes) }
    this.disk.writeSnapshot(meta, taken, replace)
    return meta
  }

  async *readState(meta: SnapshotMeta): AsyncIterable<Uint8Array> {
    if (this.latest?.index !== meta.index) throw new BalsaError('CORRUPT', `no snapshot ${meta.index}`)
    yield* this.disk.chunks
  }

  async readFile(meta: SnapshotMeta, offset: number, length: number): Promise<Uint8Array> {
    if (this.latest?.index !== meta.index) throw new BalsaError('COMPACTED', 'the file is gone')
    return joined(this.disk.chunks).slice(offset, offset + length)
  }

  async receive(meta: SnapshotMeta, offset: number, data: Uint8Array, done: boolean): Promise<number | 'complete'> {
    if (meta.sizeBytes === 0) return 'complete'
    if (this.disk.partial === null || this.disk.partial.meta.index !== meta.index || this.disk.partial.meta.checksum !== meta.checksum) {
      this.disk.partial = { meta, bytes: new Uint8Array(0) }
    }
    const { partial } = this.disk
    if (offset === partial.bytes.length) partial.bytes = joined([partial.bytes, data])
    if (partial.bytes.length < meta.sizeBytes || !done) return partial.bytes.length
    if (checksumOf(partial.bytes) === meta.checksum) return 'complete'
    partial.bytes = new Uint8Array(0)
    return 0
  }

  async adopt(meta: SnapshotMeta, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const taken: Uint8Array[] = []
    for await (const chunk of chunks) taken.push(chunk)
    this.disk.partial = { meta, bytes: joined(taken) }
  }

  async close(): Promise<void> {
    this.closed = true
  }
}
