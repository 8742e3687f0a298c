export { type ClientLimits, DEFAULT_CLIENT_LIMITS } from '@balsa/service'
export { DEFAULT_IDENTITY, memberNameFault, parseConfig, type ServerConfig, soleMember } from './config/config.js'
export type { ClusterReport, MemberReport } from './api/console/cluster-view.js'
export { describeFlags, environmentName, FLAG_NAMES, type FlagName } from './config/flags.js'
export type { Readiness } from '@balsa/service'
export { clusterIdOf, drawId, formatId, type FoundingMember, memberIdOf, parseId } from './base/ids.js'
export {
  createLogger,
  errorFields,
  escapeControl,
  escapeJson,
  LOG_FORMATS,
  LOG_LEVELS,
  type LogFormat,
  type Logger,
  type LoggerOptions,
  type LogLevel,
  SILENT_LOGGER,
} from './base/logger.js'
export { Member } from './member/member.js'
export type { MemberOptions } from './member/member-options.js'
export { ABSENCE_MS } from './member/member-replica.js'
export { type MemberTls, openMemberTls } from './member/member-tls.js'
export { aloneAfterMs } from './member/own-directory.js'
export { writeBackup } from './base/backup-file.js'
export { VERSION } from './base/version.js'
export { ETCD_API_VERSION } from './api/etcd/version.js'
export { peerPortOf } from './member/peer-network.js'
