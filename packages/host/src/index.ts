export * from './net/address.js'
export {
  DEFAULT_LIMITS,
  type PeerMemory,
  type TcpTransportLimits,
  type TransportEvent,
  type TransportStatistics,
} from './net/peer-context.js'
export { pskPeerSockets, requireSecret } from './net/peer-psk.js'
export * from './net/peer-sockets.js'
export * from './net/resolver.js'
export { socketFailure } from './net/socket-failure.js'
export { listenAt, SOCKET_OPTIONS, withFreePorts } from './net/sockets.js'
export * from './net/tcp-dialer.js'
export * from './net/tcp-transport.js'
export { crc32 } from './runtime/crc32.js'
export { isVolumeEntry } from './fs/directory-access.js'
export { freeDiskBytes } from './fs/disk-space.js'
export { decodeText, readLines, readText, readTextFile, readTextFileSync } from './fs/text-input.js'
export { NodeClock } from './runtime/node-clock.js'
export { NodeFileSystem } from './fs/node-file-system.js'
export { NodeRandom } from './runtime/node-random.js'
export { type DataDirectory, type DataDirectoryOptions, openDataDirectory } from './fs/data-directory.js'
export { LmdbBackend } from './storage/lmdb-backend.js'
export type { LmdbBackendOptions, Overgrown, Verification } from './storage/lmdb-options.js'
export { TlsFiles, type TlsFileNames, type TlsPolicy, type TlsSource } from './tls/tls-files.js'
export { type DirectoryWithTables, openTables, type TablesOptions, type VerifyOptions, verifyTables } from './storage/tables-directory.js'
export { certificateEndsSoon, certificateFault, requireTls, secureContextOptions, type TlsOptions } from './tls/tls-options.js'
export { certificateNameOf, createTlsServer, dialerFor, onHandshakeFailure, tlsPeerSockets } from './tls/tls-sockets.js'
export { PeerPort } from './net/peer-port.js'
export { normalizePem, pemFault, type PemKind, readPemFile, readTlsFile } from './tls/pem.js'
export { ensureSelfSigned } from './tls/x509.js'
export { ValuePatcher } from './storage/value-patcher.js'
