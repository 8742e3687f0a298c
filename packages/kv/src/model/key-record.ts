import type { ByteString } from '../backend/byte-string.js'

export interface KeyRecord {
  /** Revision of the write that created this generation of the key. */
  readonly createRevision: number
  /** Revision of its last write. */
  readonly modRevision: number
  /** Writes since it was created: 1 for the first. */
  readonly version: number
  /** Id of the lease that it is attached to; 0n = none. */
  readonly lease: bigint
  /** Belongs to the store: copy before handing it to a user. */
  readonly value: Uint8Array
}

/** What is read of a key. */
export interface KeyEntry extends KeyRecord {
  /** Belongs to the receiver. */
  readonly key: ByteString
}

/** A version of a key. The value belongs to the store: copy it before it reaches a user. */
export type KeyValueRecord = KeyRecord

/** One change of one key. Shared by everybody who watches it: nothing in it may be changed. */
export interface StoreEvent {
  readonly type: 'put' | 'delete'
  readonly key: Uint8Array
  /** The key as the put made it; null for a deletion. */
  readonly record: KeyValueRecord | null
  /** The key as it was before; null when it was absent, when it was not asked for, and when it has been compacted. */
  readonly previous: KeyValueRecord | null
  readonly revision: number
}
