import type { Table, TableEntry } from '../backend/backend.js'
import type { ByteString } from '../backend/byte-string.js'

/** `keys` entries from `from` up to, but not including, `to` cannot be read. */
export interface LostRange {
  readonly from: ByteString
  readonly to: ByteString | null
  readonly keys: number
}

export type ScannedEntry = TableEntry | { readonly lost: LostRange }

export interface DamagedTables {
  readonly appliedIndex: number
  /** The intact entries and the losses, in key order. */
  scan(table: Table): Iterable<ScannedEntry>
}
