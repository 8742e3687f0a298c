export { type DataDirectory, type DataDirectoryOptions, openDataDirectory } from './fs/data-directory.js'
export { NodeFileSystem } from './fs/node-file-system.js'
export { crc32 } from './runtime/crc32.js'
export { NodeClock } from './runtime/node-clock.js'
export { NodeRandom } from './runtime/node-random.js'
export type { TlsOptions } from './tls/tls-options.js'

export * from './deprecated.js'
