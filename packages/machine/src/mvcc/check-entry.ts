import { ByteReader } from '@balsa/util/internal'
import type { Table } from '../backend/backend.js'
import type { ByteString } from '../backend/byte-string.js'
import { MAX_KEY_BYTES } from '../model/limits.js'
import { decodeLease } from './leases.js'
import { checkRecord } from './record.js'
import { checkBlock } from './history.js'
import { HISTORY_KEY_BYTES, LEASE_BYTES, leaseAt, versionOf } from './table-keys.js'

const NUMBER_BYTES = 8
const PLACE_BYTES = 4
/** The length of the shortest key in `past`: a one-byte key, its terminator and a revision. */
const SHORTEST_PAST_KEY = 11

/** Throws MALFORMED unless an entry from a snapshot is well formed. `newest` is the store's revision. */
export function checkEntry(table: Table, key: ByteString, value: Uint8Array, newest: number): void {
  const fail = (reason: string): never => new ByteReader(value, `entry of ${table}`).fail('key', reason)
  const requireKey = (subject: ByteString): void => {
    if (subject.length === 0 || subject.length > MAX_KEY_BYTES) fail(`${subject.length} bytes`)
  }
  const requireEmpty = (): void => {
    if (value.length > 0) fail('unexpected value')
  }
  switch (table) {
    case 'current':
      requireKey(key)
      return checkRecord(value, false, newest)
    case 'past':
    case 'chains': {
      if (key.length < SHORTEST_PAST_KEY) fail('too short')
      const version = versionOf(key)
      requireKey(version.key)
      if (version.revision > newest) fail('newer than the store')
      if (value.length !== (table === 'past' ? PLACE_BYTES : HISTORY_KEY_BYTES)) fail('the value is not an event position')
      return
    }
    case 'history':
      if (key.length !== HISTORY_KEY_BYTES) fail('not a history key')
      return checkBlock(key, new ByteReader(value, 'block of the history'), newest)
    case 'leases':
      if (key.length !== LEASE_BYTES) fail('not a lease id')
      decodeLease(leaseAt(key, 0), value)
      return
    case 'leaseKeys':
      requireKey(key.slice(LEASE_BYTES))
      return requireEmpty()
    case 'leaseDeadlines':
      if (key.length !== NUMBER_BYTES + LEASE_BYTES) fail('not a deadline key')
      return requireEmpty()
    default:
      return fail('a snapshot has no such table')
  }
}
