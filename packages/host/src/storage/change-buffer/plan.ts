/** Which changes go to the change buffer, and which partitions are merged before that. Nothing here writes. */
import type { ByteString } from '@balsa/kv'
import { firstWhere } from '../first-where.js'
import type { Partition } from './format.js'
import type { BufferCourse, BufferLimits } from './limits.js'
import type { SortedChanges, Stretch } from './sorted-changes.js'

export interface Route extends Stretch {
  readonly target: Partition | 'new partition' | 'table'
}

/** What is asked of the table. */
export interface PlannedTable {
  keys(): number
  hasMoreKeys(from: ByteString, to: ByteString, than: number): boolean
}

export interface BufferPlan {
  /** What has to be merged before these changes are written, by transaction. */
  merges(partitions: readonly Partition[], changes: SortedChanges, course: BufferCourse): Partition[][]
  /** Where they go after that: each is in one route. */
  routes(partitions: readonly Partition[], changes: SortedChanges, course: BufferCourse): Route[]
}

/** A partition, and the changes of a job that fall into it. */
interface Load extends Stretch {
  readonly partition: Partition
}

/**
 * Partitions that begin together become full together, and one job would have to merge them all. These are the ones that cannot wait any
 * longer if a job merges `pace` changes, the most urgent first. Sooner would cost more: each merge writes all pages of its keys anew.
 */
export function pressing(loads: readonly Load[], pace: number, limits: BufferLimits): Partition[] {
  const byUrgency = loads
    .map(({ partition, from, to }) => {
      const run = Math.max(1, to - from)
      const jobsLeft = Math.min(limits.mostRuns - partition.runs, (limits.mergedChanges - partition.changes) / run)
      return { partition, jobsLeft, changesThen: partition.changes + jobsLeft * run }
    })
    .sort((a, b) => a.jobsLeft - b.jobsLeft)
  let toMerge = 0
  const isLate = byUrgency.map(({ jobsLeft, changesThen }) => (toMerge += changesThen) > jobsLeft * pace)
  return byUrgency.slice(0, isLate.lastIndexOf(true) + 1).map(({ partition }) => partition)
}

export function bufferPlan(limits: BufferLimits, table: PlannedTable): BufferPlan {
  const plan = {
    within(changes: SortedChanges, { first, last }: Partition): Stretch {
      const from = firstWhere(changes.count, (at) => changes.keyAt(at) >= first)
      return { from, to: firstWhere(changes.count, (at) => changes.keyAt(at) > last) }
    },
    fits(changes: SortedChanges, stretch: Stretch, held = { runs: 0, changes: 0, deletions: 0 }): boolean {
      const count = stretch.to - stretch.from
      const hasRoom = held.runs < limits.mostRuns && held.changes + count <= limits.mergedChanges
      const hasFewDeletions = held.deletions + changes.deletionsIn(stretch) <= limits.mostDeletions
      return hasRoom && hasFewDeletions && changes.bytesIn(stretch) <= count * limits.meanBytes
    },
    merges(partitions: readonly Partition[], changes: SortedChanges, course: BufferCourse): Partition[][] {
      const oldestFirst = partitions.toSorted((a, b) => a.id - b.id).map((partition) => ({ partition, ...plan.within(changes, partition) }))
      // Where heavy load has moved to other keys a partition would never be full. It slows down reads, and only its merge checks all of it.
      const idle = oldestFirst.find(({ from, to }) => from === to)
      const due = new Set(
        oldestFirst.filter((one) => one === idle || !plan.fits(changes, one, one.partition)).map(({ partition }) => partition),
      )
      const others = oldestFirst.map(({ partition }) => partition).filter((partition) => !due.has(partition))
      const pace = changes.count + limits.mergedChanges / 2
      const ripe = new Set([...pressing(oldestFirst, pace, limits), ...others.filter(({ runs }) => runs >= limits.manyRuns)])
      let held = partitions.reduce((sum, partition) => sum + partition.changes, 0)
      const room = Math.min(limits.mostChanges, table.keys() / limits.keysPerChange) - changes.count
      // What is too much, as after the limits were higher, goes little by little: nothing else is written during a merge.
      const lessened = held - pace
      const goal = { grow: Math.max(room, lessened), shrink: held - limits.mergedChanges, empty: 0 }[course]
      const transactions: Partition[][] = []
      let merged = Number.POSITIVE_INFINITY
      for (const partition of new Set([...due, ...ripe, ...others])) {
        if (held <= (ripe.has(partition) ? Math.min(goal, lessened) : goal) && !due.has(partition)) break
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
        const [first, last] = [changes.keyAt(from), changes.keyAt(to - 1)]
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
      routes.push(...plan.divide(changes, { from: routes.at(-1)?.to ?? 0, to: changes.count }, course))
      return routes.filter(({ from, to }) => from < to)
    },
  }
  return plan
}
