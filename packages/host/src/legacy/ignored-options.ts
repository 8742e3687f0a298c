/** The argument of `onOvergrown`, which releases up to 0.2.0 called when they defragmented automatically. */
export interface Overgrown {
  readonly sizeBytes: number
  readonly usedBytes: number
  readonly defragmented: Promise<void>
}

/** The LMDB tuning options of releases up to 0.2.0. They are accepted and ignored. */
export interface IgnoredOptions {
  readonly mapBytes?: number
  readonly largeUnitChanges?: number
  readonly largeUnitBytes?: number
  readonly threadChanges?: number
  readonly smallFileBytes?: number
  readonly needlessBytes?: number
  readonly buffer?: object
  /** Never called: the engine reclaims space continuously. */
  readonly onOvergrown?: ((overgrown: Overgrown) => void) | undefined
}
