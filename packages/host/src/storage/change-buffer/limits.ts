/** When changes are buffered, and for how long. No answer depends on these, and they are no part of the format. */
export interface BufferLimits {
  /**
   * So many changes in a memtable, or in one of the last before it, are heavy load. Under less the buffer is emptied, a transaction's
   * worth with each memtable.
   */
  readonly heavyChanges: number
  /** Changes get a partition where the table has so many keys for each: those that lie closer share pages as they are. */
  readonly scatteredKeys: number
  /** The buffer has at most a change for so many keys of the table. */
  readonly keysPerChange: number
  /** In the whole buffer. Each takes 13 to 26 bytes of memory. */
  readonly mostChanges: number
  /** A partition begins with about so many. The more, the fewer blocks are half empty. */
  readonly runChanges: number
  /** A partition with so many is merged soon: a range looks at each. */
  readonly manyRuns: number
  /** One with so many is merged at once, however long that takes. */
  readonly mostRuns: number
  /** In a partition: a range may have to pass all of them before it finds a key. */
  readonly mostDeletions: number
  /** Of a change, on average in a run. Larger ones fill much of a page anyway. */
  readonly meanBytes: number
  /** In a partition, and in all that one transaction merges: one that changes more than 131,070 pages is done twice (thread-job.ts). */
  readonly mergedChanges: number
  /** With LMDB's header and the checksum a block is one page, which fits wherever one is free. */
  readonly blockBytes: number
}

export const BUFFER_LIMITS: BufferLimits = {
  heavyChanges: 32_768,
  scatteredKeys: 16,
  keysPerChange: 8,
  mostChanges: 1_048_576,
  runChanges: 512,
  manyRuns: 64,
  mostRuns: 128,
  mostDeletions: 512,
  meanBytes: 1024,
  mergedChanges: 65_536,
  blockBytes: 4064,
}

/**
 * For the time in which the file is being sent to another member. No page comes free then, so a merge makes the file longer by each page
 * that it changes, eight times as much as the changes take in the buffer: it is put off until they are three times as many.
 */
export const whileShared = (limits: BufferLimits): BufferLimits => ({
  ...limits,
  keysPerChange: limits.keysPerChange / 3,
  mostChanges: 3 * limits.mostChanges,
  manyRuns: limits.mostRuns,
})

/** What a job of the writer thread is to do to the buffer: let it grow to its limit, merge a transaction's worth of it, or all of it. */
export type BufferCourse = 'grow' | 'shrink' | 'empty'
