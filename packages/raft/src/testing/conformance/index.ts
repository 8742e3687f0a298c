export type { ConformanceCase } from './case.js'
export { type FileSystemCapabilities, fileSystemConformance, type FileSystemFixture } from './file-system.js'
export { stateMachineConformance, type StateMachineFixture } from './state-machine.js'
export { transportConformance, type TransportFixture } from './transport.js'

// Earlier releases exported these names, so they stay. Applications should not need them.
export { /** @deprecated Internal. */ demand, /** @deprecated Internal. */ demandBytes } from './case.js'
