import { Unit } from '../memtable/memtable.js'
import { inOrder, type PackedTable, packChanges, unpackChanges } from '../flush/packed-changes.js'
import { type SortedChanges, sortedChanges } from './sorted-changes.js'

/** As the writer thread has them. Null = these keys are deleted. */
export function changesTo(keys: readonly string[], value: Uint8Array | null): SortedChanges {
  const unit = new Unit(0)
  for (const key of keys) unit.add('current', key, value)
  const [table] = unpackChanges([packChanges(unit)], 1) as [PackedTable]
  return sortedChanges(table, inOrder(table))
}
