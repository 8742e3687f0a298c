export type {
  AdminAnswer,
  AdminRequest,
  AlarmDetail,
  AlarmsView,
  LeaderRequest,
  MemberDetail,
  MembershipRole,
  MembershipStage,
  MembersView,
} from './admin.js'
export type { ClientQuery, ClientQueryAnswer } from './queries.js'
export type { ReadMode } from './read-mode.js'
export * from './requests.js'
export * from './responses.js'
export type { WatchedEvents } from './watching.js'
export type { MemberRole, MemberSummary } from './status.js'
export {
  type ClusterInfo,
  containsCheckpoint,
  type EpochId,
  type HistoryCheckpoint,
  HistoryResponder,
  type HistorySource,
} from './history.js'
