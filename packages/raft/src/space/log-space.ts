import type { FileSystem } from '../ports/file-system.js'
import type { SpaceKeeper } from './space-keeper.js'

/** The option that gives a log and a replica their `LogSpace`. It is a symbol so that it stays out of the public API. */
export const LOG_SPACE: unique symbol = Symbol('log space')

export interface LogSpace {
  readonly keeper: SpaceKeeper
  /** A file system that fails on a full disk instead of waiting. */
  readonly nonWaiting: FileSystem
  /** Whether a snapshot or spare segment that does not fit is deleted. A state in memory has no reserve, and needs that space to shrink. */
  readonly givesWay: boolean
}
