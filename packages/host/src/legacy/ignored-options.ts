/** Releases up to 0.2.0 reported this when they defragmented by themselves. */
export interface Overgrown {
  readonly sizeBytes: number
  readonly usedBytes: number
  readonly defragmented: Promise<void>
}

/** The tuning of LMDB in releases up to 0.2.0. It is accepted and has no effect. */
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
