/** Names that earlier releases exported. They keep working, but are not supported: see docs/api.md. */
export {
  /** @deprecated Internal. */ drawId,
} from './admin/admin-requests.js'
export {
  /** @deprecated Internal. */ allAlarms,
} from './admin/alarms.js'
export {
  /** @deprecated Internal. */ kindOf,
  /** @deprecated Internal. */ statusJson,
  /** @deprecated Internal. */ withNames,
} from './admin/member-status.js'
export type {
  /** @deprecated Internal. */ Divergence,
  /** @deprecated Internal. */ Suspect,
} from './background/divergence-watch.js'
export {
  /** @deprecated Internal. */ ReadThrottle,
} from './flow/read-throttle.js'
export {
  /** @deprecated Internal. */ type RequestHolder,
  /** @deprecated Internal. */ RequestMemory,
  /** @deprecated Internal. */ UNCOUNTED_BYTES,
} from './flow/request-memory.js'
export {
  /** @deprecated Internal. */ sweepEvery,
} from './flow/sweeper.js'
export {
  /** @deprecated Internal. */ type AcceptOptions,
  /** @deprecated Internal. */ MemberService,
} from './member-service.js'
export {
  /** @deprecated Internal. */ type ClientLimits,
  /** @deprecated Internal. */ DEFAULT_CLIENT_LIMITS,
} from './native/client-limits.js'
export type {
  /** @deprecated Internal. */ Admission,
  /** @deprecated Internal. */ MemberAnswer,
  /** @deprecated Internal. */ MemberRequest,
  /** @deprecated Internal. */ MemberWatches,
  /** @deprecated Internal. */ RequestHandler,
} from './native/handler.js'
export {
  /** @deprecated Internal. */ NativeServer,
} from './native/native-server.js'
export type {
  /** @deprecated Internal. */ Forwarding,
} from './native/redirects.js'
export type {
  /** @deprecated Internal. */ HandlerOptions,
} from './native/request-handler.js'
export {
  /** @deprecated Internal. */ WORKING_EVERY_MS,
} from './native/waiting-client.js'
export type {
  /** @deprecated Internal. */ PeerClient,
} from './peers/peer-client.js'
export type {
  /** @deprecated Internal. */ Authenticator,
} from './ports/authenticator.js'
export type {
  /** @deprecated Internal. */ ClientStream,
  /** @deprecated Internal. */ ClientStreamHandlers,
} from './ports/client-stream.js'
export {
  /** @deprecated Internal. */ errorFields,
  /** @deprecated Internal. */ SILENT_LOGGER,
} from './ports/logger.js'
export {
  /** @deprecated Internal. */ CUT_REASONS,
  /** @deprecated Internal. */ type CutReason,
  /** @deprecated Internal. */ NO_METRICS,
  /** @deprecated Internal. */ type Outcome,
  /** @deprecated Internal. */ OUTCOMES,
  /** @deprecated Internal. */ REQUEST_TYPES,
  /** @deprecated Internal. */ type RequestKind,
  /** @deprecated Internal. */ type ServiceMetrics,
} from './ports/metrics.js'
export type {
  /** @deprecated Internal. */ AutoCompactionSetting,
  /** @deprecated Internal. */ KvReplica,
  /** @deprecated Internal. */ ServiceOptions,
} from './service-options.js'
export {
  /** @deprecated Internal. */ GuardedStore,
} from './store/guarded-store.js'
export type {
  /** @deprecated Internal. */ ClientCommand,
  /** @deprecated Internal. */ MemberStore,
  /** @deprecated Internal. */ ReadOptions,
  /** @deprecated Internal. */ RoutedCallOptions,
  /** @deprecated Internal. */ StoreCallOptions,
  /** @deprecated Internal. */ WriteOptions,
} from './store/member-store.js'
export {
  /** @deprecated Internal. */ isElection,
} from './store/replica-store.js'
export {
  /** @deprecated Internal. */ DEFAULT_REQUEST_LIMITS,
  /** @deprecated Internal. */ type RequestLimits,
} from './store/request-limits.js'
