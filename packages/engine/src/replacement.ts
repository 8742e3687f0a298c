import type { BackendReplacement, ByteString, Table } from '@balsa/machine/internal'
import { invariant } from '@balsa/util/internal'
import { stopped } from './context.js'
import { MANIFEST, writeManifest } from './files/manifest.js'
import type { State } from './state.js'

export interface ReplacementHooks {
  /** Throws once the engine has failed or is closing. */
  check(): void
  /** Makes the state current. `activate` writes its manifest. */
  install(activate: () => Promise<void>): Promise<void>
}

/** Changed nodes are written early, at this fraction of `dirtyBytes`. Entries arrive in key order, so a written node rarely changes. */
const DIRTY_SHARE = 1 / 8

/** Builds a new generation of the state from individual entries, and then replaces the current state with it. */
export class Replacement implements BackendReplacement {
  readonly #state: State
  readonly #hooks: ReplacementHooks
  #writing: Promise<void> = Promise.resolve()
  #status: 'building' | 'installing' | 'aborted' = 'building'

  constructor(state: State, hooks: ReplacementHooks) {
    this.#state = state
    this.#hooks = hooks
  }

  get isBuilding(): boolean {
    return this.#status === 'building'
  }

  readonly #check = (): void => {
    this.#hooks.check()
    if (this.#status === 'aborted') throw stopped()
  }

  put(table: Table, key: ByteString, value: Uint8Array): void {
    this.#check()
    invariant(this.isBuilding, 'a committed replacement is not changed')
    this.#state.tables.put(table, key, value)
  }

  async ready(): Promise<void> {
    const state = this.#state
    if (state.tables.changes.nodeBytes >= DIRTY_SHARE * state.context.limits.dirtyBytes) {
      const cut = state.cut()
      this.#writing = this.#writing.then(() => state.writeNodes(cut, this.#check))
    }
    await this.#writing
    await state.context.until(() => {
      this.#check()
      return state.segments.hasBufferSpace
    })
  }

  async commit(appliedIndex: number): Promise<void> {
    const state = this.#state
    await this.#writing
    invariant(this.#status !== 'installing', 'a replacement is committed once')
    state.appliedIndex = appliedIndex
    const cut = state.cut()
    const manifest = await state.prepare(cut, this.#check)
    this.#check()
    // Even a failed manifest write may have taken effect, so `abort` must leave the files alone from here on.
    this.#status = 'installing'
    await this.#hooks.install(async () => {
      await writeManifest(state.context, MANIFEST, manifest)
      await state.checkpointed(manifest, cut)
    })
  }

  async abort(): Promise<void> {
    if (!this.isBuilding) return
    this.#status = 'aborted'
    this.#state.context.notify()
    this.#state.segments.discard()
    await this.#state.segments.close()
  }
}
