/** Names that earlier releases exported. They keep working, but are not supported: see docs/api.md. */
export {
  /** @deprecated Internal. */ createGrpcServer,
  /** @deprecated Internal. */ type GrpcServer,
  /** @deprecated Internal. */ type GrpcServerOptions,
} from './grpc-server.js'
export {
  /** @deprecated Internal. */ DEFAULT_GRPC_LIMITS,
  /** @deprecated Internal. */ type GrpcLimits,
} from './limits.js'
export type {
  /** @deprecated Internal. */ MetadataEntry,
  /** @deprecated Internal. */ RequestMetadata,
} from './metadata.js'
export type {
  /** @deprecated Internal. */ Method,
  /** @deprecated Internal. */ MethodTable,
  /** @deprecated Internal. */ ServerCall,
  /** @deprecated Internal. */ StreamingCall,
} from './method.js'
export {
  /** @deprecated Internal. */ createNodeGrpcServer,
} from './node-grpc-server.js'
export {
  /** @deprecated Internal. */ GrpcError,
} from './status.js'
