/** Names that earlier releases exported. They keep working, but are not supported: see docs/api.md. */
export type {
  /** @deprecated Internal. */ ClusterReport,
  /** @deprecated Internal. */ MemberReport,
} from './api/console/cluster-view.js'
export {
  /** @deprecated Internal. */ ETCD_API_VERSION,
} from './api/etcd/version.js'
export {
  /** @deprecated Internal. */ writeBackup,
} from './base/backup-file.js'
export {
  /** @deprecated Internal. */ clusterIdOf,
  /** @deprecated Internal. */ drawId,
  /** @deprecated Internal. */ type FoundingMember,
  /** @deprecated Internal. */ memberIdOf,
  /** @deprecated Internal. */ parseId,
} from './base/ids.js'
export {
  /** @deprecated Internal. */ createLogger,
  /** @deprecated Internal. */ errorFields,
  /** @deprecated Internal. */ escapeControl,
  /** @deprecated Internal. */ escapeJson,
  /** @deprecated Internal. */ LOG_FORMATS,
  /** @deprecated Internal. */ LOG_LEVELS,
  /** @deprecated Internal. */ type LogFormat,
  /** @deprecated Internal. */ type LoggerOptions,
  /** @deprecated Internal. */ type LogLevel,
  /** @deprecated Internal. */ SILENT_LOGGER,
} from './base/logger.js'
export {
  /** @deprecated Internal. */ DEFAULT_IDENTITY,
  /** @deprecated Internal. */ memberNameFault,
  /** @deprecated Internal. */ parseConfig,
  /** @deprecated Internal. */ type ServerConfig,
  /** @deprecated Internal. */ soleMember,
} from './config/config.js'
export {
  /** @deprecated Internal. */ describeFlags,
  /** @deprecated Internal. */ environmentName,
  /** @deprecated Internal. */ FLAG_NAMES,
  /** @deprecated Internal. */ type FlagName,
} from './config/flags.js'
export {
  /** @deprecated Internal. */ ABSENCE_MS,
} from './member/member-replica.js'
export {
  /** @deprecated Internal. */ type MemberTls,
  /** @deprecated Internal. */ openMemberTls,
} from './member/member-tls.js'
export {
  /** @deprecated Internal. */ aloneAfterMs,
} from '@balsa/host/internal'
export {
  /** @deprecated Internal. */ peerPortOf,
} from './member/peer-network.js'
export {
  /** @deprecated Internal. */ type ClientLimits,
  /** @deprecated Internal. */ DEFAULT_CLIENT_LIMITS,
} from '@balsa/service'
