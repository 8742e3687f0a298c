/** Which changes go to the change buffer, and which partitions are merged before that. Nothing here writes. */
import type { ByteString } from '@balsa/kv'
import type { firstWhere as search } from '../first-where.js'
import type { Partition } from './format.js'
import type { BufferCourse, BufferLimits } from './limits.js'

/** The changes of one transaction, in the order of their keys, one for each. */
export interface SortedChanges {
  readonly keys: readonly ByteString[]
  /** Each as packed-changes.ts has it. */
  readonly packed: readonly Uint8Array[]
}

/** Some of them that follow each other; `to` is the first that is not among them. */
export interface Stretch {
  readonly from: number
  readonly to: number
}

export interface Route extends Stretch {
  readonly target: Partition | 'new partition' | 'table'
}

/** What is asked of the table. */
export interface PlannedTable {
  keys(): number
  hasMoreKeys(from: ByteString, to: ByteString, than: number): boolean
}

export interface BufferPlan {
  weigh(changes: SortedChanges, stretch: Stretch): { readonly bytes: number; readonly deletions: number }
  /** What has to be merged before these changes are written, by transaction. */
  merges(partitions: readonly Partition[], changes: SortedChanges, course: BufferCourse): Partition[][]
  /** Where they go after that: each is in one route. */
  routes(partitions: readonly Partition[], changes: SortedChanges, course: BufferCourse): Route[]
}

/** The writer thread runs this from its text: it knows nothing but its arguments. */
export function bufferPlan(limits: BufferLimits, table: PlannedTable, firstWhere: typeof search): BufferPlan {
  const plan = {
    weigh({ packed }: SortedChanges, { from, to }: Stretch) {
      const some = packed.slice(from, to)
      return { bytes: some.reduce((sum, { length }) => sum + length, 0), deletions: some.filter((change) => change[1] === 1).length }
    },
    within({ keys }: SortedChanges, { first, last }: Partition): Stretch {
      const from = firstWhere(keys.length, (at) => (keys[at] as ByteString) >= first)
      return { from, to: firstWhere(keys.length, (at) => (keys[at] as ByteString) > last) }
    },
    fits(changes: SortedChanges, stretch: Stretch, held = { runs: 0, changes: 0, deletions: 0 }): boolean {
      const count = stretch.to - stretch.from
      const { bytes, deletions } = plan.weigh(changes, stretch)
      const hasRoom = held.runs < limits.mostRuns && held.changes + count <= limits.mergedChanges
      return hasRoom && held.deletions + deletions <= limits.mostDeletions && bytes <= count * limits.meanBytes
    },
    merges(partitions: readonly Partition[], changes: SortedChanges, course: BufferCourse): Partition[][] {
      const full = new Set(partitions.filter((partition) => !plan.fits(changes, plan.within(changes, partition), partition)))
      const others = partitions.filter((partition) => !full.has(partition)).sort((a, b) => a.id - b.id)
      let held = partitions.reduce((sum, partition) => sum + partition.changes, 0)
      const room = Math.min(limits.mostChanges, table.keys() / limits.keysPerChange) - changes.keys.length
      const goal = { grow: room, shrink: held - limits.mergedChanges, empty: 0 }[course]
      const transactions: Partition[][] = []
      let merged = Number.POSITIVE_INFINITY
      for (const partition of [...full, ...others]) {
        if (held <= goal && !full.has(partition)) break
        held -= partition.changes
        merged += partition.changes
        if (merged > limits.mergedChanges) {
          transactions.push([])
          merged = partition.changes
        }
        transactions.at(-1)?.push(partition)
      }
      return transactions
    },
    /** For changes that are in no partition, and have none between them. */
    divide(changes: SortedChanges, whole: Stretch, course: BufferCourse): Route[] {
      const count = whole.to - whole.from
      const parts = course === 'grow' ? Math.round(count / limits.runChanges) : 0
      if (parts === 0) return [{ ...whole, target: 'table' }]
      return Array.from({ length: parts }, (_, part) => {
        const from = whole.from + Math.floor((count * part) / parts)
        const to = whole.from + Math.floor((count * (part + 1)) / parts)
        const [first, last] = [changes.keys[from] as ByteString, changes.keys[to - 1] as ByteString]
        const isWorthIt = plan.fits(changes, { from, to }) && table.hasMoreKeys(first, last, (to - from) * limits.scatteredKeys)
        return { from, to, target: isWorthIt ? 'new partition' : 'table' }
      })
    },
    routes(partitions: readonly Partition[], changes: SortedChanges, course: BufferCourse): Route[] {
      const routes: Route[] = []
      for (const partition of partitions) {
        const within = plan.within(changes, partition)
        routes.push(...plan.divide(changes, { from: routes.at(-1)?.to ?? 0, to: within.from }, course), { ...within, target: partition })
      }
      routes.push(...plan.divide(changes, { from: routes.at(-1)?.to ?? 0, to: changes.keys.length }, course))
      return routes.filter(({ from, to }) => from < to)
    },
  }
  return plan
}
