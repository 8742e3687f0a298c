import type { Steps } from '@balsa/machine/internal'
import { invariant } from '@balsa/util/internal'
import { type EngineContext, hasCode } from './context.js'
import type { Manifest } from './files/manifest.js'
import { SegmentSet } from './files/segment-set.js'
import type { TableChanges } from './tree/changes.js'
import type { Roots } from './tree/node.js'
import { NodeStore } from './tree/node-store.js'
import { Tables } from './tree/tables.js'

/** The tables, frozen between two batches for a checkpoint. */
export interface Cut {
  readonly appliedIndex: number
  readonly usedBytes: number
  readonly roots: Roots
  /** The changes since the tables were last frozen. */
  readonly changes: TableChanges
  /** Every value that was appended before this logical time (see `SegmentSet`) is counted in this or an earlier frozen version. */
  readonly time: number
}

/** The tables, with their files and cache. A restore or state transfer replaces all of it with a new `State`, the next generation. */
export class State {
  readonly context: EngineContext
  readonly segments: SegmentSet
  readonly nodes: NodeStore
  readonly tables: Tables
  appliedIndex: number
  /** The newest durable checkpoint, and the logical time at which it froze the tables. */
  manifest: Manifest
  manifestTime = 1
  /** The logical time at which the open batch began, or null if no batch is open. */
  openBatchTime: number | null = null

  constructor(context: EngineContext, manifest: Manifest) {
    this.context = context
    this.segments = new SegmentSet(context, manifest.generation, manifest.segments)
    this.nodes = new NodeStore(this.segments)
    this.tables = new Tables(this.nodes, manifest.roots, manifest.usedBytes)
    this.appliedIndex = manifest.appliedIndex
    this.manifest = manifest
  }

  /** Opens the segments without reading them. For `salvage`, a missing or short file fails only the reads that need it. */
  static async open(context: EngineContext, manifest: Manifest, purpose: 'write' | 'check' | 'salvage' = 'write'): Promise<State> {
    const state = new State(context, manifest)
    if (purpose === 'write') state.segments.resume()
    for (const segment of state.segments.live) {
      try {
        await segment.open()
      } catch (error) {
        if (purpose === 'salvage' && hasCode(error, 'CORRUPT')) continue
        await state.segments.close()
        throw error
      }
    }
    return state
  }

  cut(): Cut {
    const { tables, appliedIndex } = this
    // Freeze first: that makes the deferred writes, which change the size and may append values.
    const roots = tables.freeze()
    const time = this.openBatchTime ?? this.segments.tick()
    return { appliedIndex, usedBytes: tables.usedBytes, roots, changes: tables.takeChanges(), time }
  }

  /** Appends the changed nodes of a frozen version. Versions must be written one at a time, in order. `check` cancels by throwing. */
  async writeNodes(cut: Cut, check: () => void): Promise<void> {
    await this.context.inSlices(this.#nodeSteps(cut), () => {
      check()
      return this.segments.hasBufferSpace
    })
    await this.segments.writeSpares(null)
  }

  *#nodeSteps({ changes, roots }: Cut): Steps<void> {
    changes.settle(this.nodes)
    for (const root of roots) if (root !== null) yield* this.nodes.write(root)
  }

  /** Makes all data of a frozen version durable. Returns its manifest, which the caller must write. */
  async prepare(cut: Cut, check: () => void): Promise<Manifest> {
    await this.writeNodes(cut, check)
    const { appliedIndex, usedBytes, roots } = cut
    const segments = await this.segments.sync()
    invariant(appliedIndex >= this.manifest.appliedIndex, 'a checkpoint is not older than the one that it replaces', { appliedIndex })
    const isListed = (root: Roots[number]): boolean => root === null || segments.some(({ id }) => id === root.segment)
    invariant(roots.every(isListed), 'a manifest lists the segments of its roots')
    return { generation: this.segments.generation, appliedIndex, usedBytes, roots, segments }
  }

  /** Called once the manifest from `prepare` is durable. */
  checkpointed(manifest: Manifest, { time }: Cut): Promise<void> {
    invariant(time >= this.manifestTime, 'checkpoints become durable in the order in which they were frozen')
    this.manifest = manifest
    this.manifestTime = time
    this.segments.checkpointed(time)
    return this.segments.writeSpares(manifest)
  }
}
