/** The values of the `event` field in log entries about storage. Code that reacts to an entry reads this field, never the message. */
export const StorageEvent = {
  /** A repair of damaged storage is waiting or has finished. */
  repair: 'repair',
  /** Another program has removed or changed one of the member's files. */
  touchedFile: 'touched-file',
  diskFull: 'disk-full',
  diskAvailable: 'disk-available',
  earlyCompaction: 'early-compaction',
} as const

/** Returns the `event` field of a log entry, or undefined if it has none. */
export const eventOf = (fields: object): unknown => ('event' in fields ? fields.event : undefined)
