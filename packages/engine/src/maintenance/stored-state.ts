import type { Table, TableReader } from '@balsa/machine/internal'
import { EngineContext, type EngineFiles, type OnScanProgress } from '../context.js'
import { findManifest } from '../files/directory.js'
import type { Manifest } from '../files/manifest.js'
import { readSpare, recordsIn, spareName } from '../files/spare-file.js'
import { State } from '../state.js'
import { readBranches, readEverything, type Scanned, scanTable } from './scan.js'

/** Opens the newest checkpoint for reading, even if segments are damaged or missing. Returns null if there is none. */
export async function openStored(files: EngineFiles): Promise<State | null> {
  const context = new EngineContext(files)
  const manifest = await findManifest(context)
  return manifest === null ? null : State.open(context, manifest, 'salvage')
}

/** Read-only access to the files of a stopped member, for checking and salvage. */
export class StoredState {
  readonly #state: State

  private constructor(state: State) {
    this.#state = state
  }

  /** Returns null if the directory holds no state. @throws CORRUPT if the manifest is lost; NEWER_VERSION; IO_ERROR. */
  static async open(files: EngineFiles): Promise<StoredState | null> {
    const state = await openStored(files)
    return state === null ? null : new StoredState(state)
  }

  /** Opens the checkpoint that `manifest` describes, which need not be the current one. */
  static async openAt(files: EngineFiles, manifest: Manifest): Promise<StoredState> {
    return new StoredState(await State.open(new EngineContext(files), manifest, 'salvage'))
  }

  /** Makes later reads fall back to the spare files for corrupt branches, which a running engine never does. Keeps the copies in memory. */
  async useSpares(): Promise<void> {
    const { context, nodes, manifest } = this.#state
    const found = new Map<number, Map<number, Uint8Array>>()
    const missing = new Set<number>()
    nodes.findSpare = ({ segment, crc, length }) => {
      if (!found.has(segment)) missing.add(segment)
      const bytes = found.get(segment)?.get(crc)
      return bytes?.length === length ? bytes : undefined
    }
    do {
      for (const segment of missing) {
        const records = recordsIn(context, await readSpare(context, spareName(manifest.generation, segment)))
        found.set(segment, new Map(Array.from(records, ({ crc, bytes }) => [crc, bytes])))
      }
      missing.clear()
      await context.inSlices(readBranches(nodes, manifest.roots))
    } while (missing.size > 0)
  }

  get appliedIndex(): number {
    return this.#state.appliedIndex
  }

  get usedBytes(): number {
    return this.#state.manifest.usedBytes
  }

  /** A read throws CORRUPT if it meets damage. Other reads still work afterwards. */
  get reader(): TableReader {
    return this.#state.tables
  }

  /** The intact entries and the losses of a table, in key order. */
  scan(table: Table): Generator<Scanned, void, undefined> {
    return scanTable(this.#state.nodes, this.#state.manifest.roots, table)
  }

  /** Reads every entry, and returns their number. @throws CORRUPT or IO_ERROR. */
  async verify(onProgress?: OnScanProgress): Promise<number> {
    const { context, nodes, manifest } = this.#state
    // Check the file sizes first: on startup the engine refuses a truncated file, even if only garbage was lost.
    await (await State.open(context, manifest, 'check')).segments.close()
    return context.inSlices(readEverything(nodes, manifest, onProgress))
  }

  close(): Promise<void> {
    return this.#state.segments.close()
  }
}
