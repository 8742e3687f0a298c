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

/** A key with its record. */
export interface KeyEntry extends KeyRecord {
  readonly key: ByteString
}

/** One change of one key. All watchers share the object, so it must not be modified. Copy a value before it reaches a user. */
export interface StoreEvent {
  readonly type: 'put' | 'delete'
  readonly key: Uint8Array
  /** The new version, or null for a deletion. */
  readonly record: KeyRecord | null
  /** The previous version. Null if the key did not exist, or the version was not requested or is compacted. */
  readonly previous: KeyRecord | null
  readonly revision: number
}
