/** Accepts an LMDB file from a leader of release 0.1.0 or 0.2.0, and locks those releases out once the cluster version rises. */
import { type Engine, type EngineFiles, isEngineTransfer } from '@balsa/engine/internal'
import { type BackendTransfer, recordedClusterVersion } from '@balsa/machine/internal'
import type { IncomingState } from '@balsa/raft'
import { hasRule } from '@balsa/raft/internal'
import { IncomingFile } from './lmdb/incoming-file.js'
import { LmdbDirectory } from './lmdb/lmdb-directory.js'
import { LmdbReader } from './lmdb/lmdb-reader.js'

const MAGIC_BYTES = 8

export class OlderReleases {
  readonly transfer: BackendTransfer = {
    share: () => this.#engine.transfer.share(),
    receive: (index) => this.#receive(index),
    adopt: async (index) => (await this.#engine.transfer.adopt(index)) || this.#adoptFile(index),
  }
  readonly #engine: Engine
  readonly #directory: LmdbDirectory
  readonly #retry: NonNullable<EngineFiles['retry']>
  #incoming: IncomingState | null = null
  #lockOut: Promise<void> | null = null

  constructor(engine: Engine, files: EngineFiles) {
    this.#engine = engine
    this.#directory = new LmdbDirectory(files)
    this.#retry = files.retry ?? (async (attempt) => attempt())
  }

  /** Locks older releases out if the cluster version has risen. Await this before writing a snapshot that refers to the engine's files. */
  checkVersion(): Promise<void> | null {
    return this.#lockOut ?? (hasRule(recordedClusterVersion(this.#engine), 'engineFiles') ? this.#startLockOut() : null)
  }

  #startLockOut(): Promise<void> {
    if (this.#lockOut === null) {
      this.#lockOut = this.#retry(() => this.#directory.lockOutOlderReleases())
      // After a failure, let the next `checkVersion` try again.
      this.#lockOut.catch(() => (this.#lockOut = null))
    }
    return this.#lockOut
  }

  async #receive(index: number): Promise<IncomingState> {
    await this.#incoming?.abort()
    this.#incoming = byFirstBytes(async (start) => {
      if (!isEngineTransfer(start)) return IncomingFile.create(this.#directory, index)
      // Lock out older releases now: a leader sends the engine's format only after the cluster version has risen.
      await this.#startLockOut()
      return this.#engine.transfer.receive(index)
    })
    return this.#incoming
  }

  /** Makes the received LMDB file current, and copies it into the engine. If a crash interrupts that, the next startup converts it. */
  async #adoptFile(index: number): Promise<boolean> {
    const name = await this.#directory.staged(index)
    if (name === null) return false
    const reader = await LmdbReader.open(this.#directory.fileSystem, this.#directory.path(name))
    try {
      await reader.verify()
      await this.#retry(() => this.#directory.makeCurrent(name))
      this.#lockOut = null
      await reader.copyTo(this.#engine)
      return true
    } finally {
      await reader.close()
    }
  }

  /** Waits for pending work, and never rejects: the next startup retries whatever failed. */
  async close(): Promise<void> {
    await Promise.allSettled([this.#incoming?.abort(), this.#lockOut])
  }
}

/** Passes a transfer to the receiver that `choose` selects from its first bytes. */
function byFirstBytes(choose: (start: Uint8Array) => Promise<IncomingState>): IncomingState {
  let start: Uint8Array = new Uint8Array(0)
  let chosen: Promise<IncomingState> | null = null
  return {
    async write(data) {
      if (chosen !== null) return (await chosen).write(data)
      start = new Uint8Array(Buffer.concat([start, data]))
      if (start.length < MAGIC_BYTES) return
      chosen = choose(start)
      await (await chosen).write(start)
    },
    finish: async () => chosen !== null && (await chosen).finish(),
    abort: async () => (await chosen?.catch(() => null))?.abort(),
  }
}
