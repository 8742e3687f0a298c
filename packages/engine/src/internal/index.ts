/** For the other packages of this repository. Not public API: the `balsa` package does not export it. */
export type { EngineFiles, EngineLimits } from '../context.js'
export { Engine, type EngineOptions } from '../engine.js'
export { quarantineFiles } from '../files/directory.js'
export { firstIntact, listCheckpoints, sampleOf } from '../maintenance/checkpoints.js'
export { EnginePatcher, writeName } from '../maintenance/patcher.js'
export { findRewind, type Rewind, rewind } from '../maintenance/rewind.js'
export { StoredState } from '../maintenance/stored-state.js'
