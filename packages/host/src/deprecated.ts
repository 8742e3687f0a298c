/** Names that earlier releases exported. They keep working, but are not supported: see docs/api.md. */
export {
  /** @deprecated Internal. */ isVolumeEntry,
} from './fs/directory-access.js'
export {
  /** @deprecated Internal. */ freeDiskBytes,
} from './fs/disk-space.js'
export {
  /** @deprecated Internal. */ decodeText,
  /** @deprecated Internal. */ readLines,
  /** @deprecated Internal. */ readText,
  /** @deprecated Internal. */ readTextFile,
  /** @deprecated Internal. */ readTextFileSync,
} from './fs/text-input.js'
export {
  /** @deprecated Internal. */ formatAddress,
  /** @deprecated Internal. */ type HostPort,
  /** @deprecated Internal. */ isLocalHost,
  /** @deprecated Internal. */ isLocalListener,
  /** @deprecated Internal. */ isLoopback,
  /** @deprecated Internal. */ type ListenAddress,
  /** @deprecated Internal. */ type Listener,
  /** @deprecated Internal. */ parseAddress,
  /** @deprecated Internal. */ preferredAddresses,
} from './net/address.js'
export {
  /** @deprecated Internal. */ DEFAULT_LIMITS,
  /** @deprecated Internal. */ type PeerMemory,
  /** @deprecated Internal. */ type TcpTransportLimits,
  /** @deprecated Internal. */ type TransportEvent,
  /** @deprecated Internal. */ type TransportStatistics,
} from './net/peer-context.js'
export {
  /** @deprecated Internal. */ PeerPort,
} from './net/peer-port.js'
export {
  /** @deprecated Internal. */ pskPeerSockets,
  /** @deprecated Internal. */ requireSecret,
} from './net/peer-psk.js'
export {
  /** @deprecated Internal. */ type PeerSockets,
  /** @deprecated Internal. */ PLAIN_SOCKETS,
} from './net/peer-sockets.js'
export {
  /** @deprecated Internal. */ type Lookup,
  /** @deprecated Internal. */ type LookupResult,
  /** @deprecated Internal. */ Resolver,
} from './net/resolver.js'
export {
  /** @deprecated Internal. */ socketFailure,
} from './net/socket-failure.js'
export {
  /** @deprecated Internal. */ listenAt,
  /** @deprecated Internal. */ SOCKET_OPTIONS,
  /** @deprecated Internal. */ withFreePorts,
} from './net/sockets.js'
export {
  /** @deprecated Internal. */ TcpDialer,
  /** @deprecated Internal. */ type TcpDialerOptions,
} from './net/tcp-dialer.js'
export {
  /** @deprecated Internal. */ expelledBy,
  /** @deprecated Internal. */ TcpTransport,
  /** @deprecated Internal. */ type TcpTransportOptions,
} from './net/tcp-transport.js'
export {
  /** @deprecated Internal. */ DiskBackend as LmdbBackend,
} from './storage/disk-backend.js'
export type {
  /** @deprecated Internal. */ DiskBackendOptions as LmdbBackendOptions,
  /** @deprecated Internal. */ Verification,
} from './storage/disk-options.js'
export {
  /** @deprecated Internal. */ type DirectoryWithTables,
  /** @deprecated Internal. */ openTables,
  /** @deprecated Internal. */ type TablesOptions,
  /** @deprecated Internal. */ type VerifyOptions,
  /** @deprecated Internal. */ verifyTables,
} from './storage/tables-directory.js'
export type {
  /** @deprecated Internal. */ Overgrown,
} from './legacy/ignored-options.js'
export {
  /** @deprecated Internal. */ ValuePatcher,
} from './storage/value-patcher.js'
export {
  /** @deprecated Internal. */ normalizePem,
  /** @deprecated Internal. */ pemFault,
  /** @deprecated Internal. */ type PemKind,
  /** @deprecated Internal. */ readPemFile,
  /** @deprecated Internal. */ readTlsFile,
} from './tls/pem.js'
export {
  /** @deprecated Internal. */ type TlsFileNames,
  /** @deprecated Internal. */ TlsFiles,
  /** @deprecated Internal. */ type TlsPolicy,
  /** @deprecated Internal. */ type TlsSource,
} from './tls/tls-files.js'
export {
  /** @deprecated Internal. */ certificateEndsSoon,
  /** @deprecated Internal. */ certificateFault,
  /** @deprecated Internal. */ requireTls,
  /** @deprecated Internal. */ secureContextOptions,
} from './tls/tls-options.js'
export {
  /** @deprecated Internal. */ certificateNameOf,
  /** @deprecated Internal. */ createTlsServer,
  /** @deprecated Internal. */ dialerFor,
  /** @deprecated Internal. */ onHandshakeFailure,
  /** @deprecated Internal. */ tlsPeerSockets,
} from './tls/tls-sockets.js'
export {
  /** @deprecated Internal. */ ensureSelfSigned,
} from './tls/x509.js'
