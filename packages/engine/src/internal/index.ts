/** For the other packages of this repository. Not public API: the `balsa` package does not export it. */
export type { EngineFiles, EngineLimits } from '../context.js'
export { Engine, type EngineOptions } from '../engine.js'
export { quarantineFiles } from '../files/directory.js'
export { EnginePatcher, writeName } from '../maintenance/patcher.js'
export type { Loss, Scanned } from '../maintenance/scan.js'
export { StoredState } from '../maintenance/stored-state.js'
export { isEngineTransfer } from '../transfer.js'
