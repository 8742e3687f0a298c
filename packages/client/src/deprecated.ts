/** Names that earlier releases exported. They keep working, but are not supported: see docs/api.md. */
export type {
  /** @deprecated Internal. */ ClientOptions,
} from './client.js'
export {
  /** @deprecated Internal. */ ServerConnection,
  /** @deprecated Internal. */ type ServerConnectionOptions,
} from './connection.js'
export type {
  /** @deprecated Internal. */ EtcdClientOptions,
} from './etcd/etcd-client.js'
export type {
  /** @deprecated Internal. */ EtcdStoreOptions,
} from './etcd/etcd-store.js'
export {
  /** @deprecated Internal. */ snapshotBytes,
} from './etcd/snapshot.js'
export type {
  /** @deprecated Internal. */ RpcMethod,
} from './etcd/unary.js'
export type {
  /** @deprecated Internal. */ GrpcChannelOptions,
} from './grpc/grpc-channel.js'
export type {
  /** @deprecated Internal. */ HeaderFields,
  /** @deprecated Internal. */ Http2Dialer,
  /** @deprecated Internal. */ Http2Session,
  /** @deprecated Internal. */ Http2SessionHandlers,
  /** @deprecated Internal. */ Http2Stream,
  /** @deprecated Internal. */ Http2StreamHandlers,
} from './grpc/http2.js'
export {
  /** @deprecated Internal. */ LeaderFinder,
} from './leader-finder.js'
export {
  /** @deprecated Internal. */ type Comparison,
  /** @deprecated Internal. */ Migration,
  /** @deprecated Internal. */ type MigrationOptions,
  /** @deprecated Internal. */ type MigrationProgress,
} from './migration/migration.js'
