/** What an entry point gives to a host. */
import type { AbortSignalLike, BalsaError } from '@balsa/util/internal'
import type { MemberLogger, MemberPorts, ReplicaSettings } from '../member/options.js'
import type { CloseOptions, Replica } from '../replica/replica.js'
import type { TICKS } from '../replica/scheduling/driver-timers.js'
import type { DECLARED_VERSION } from '../replica/versions/machine-version.js'
import type { CallSettings, GroupService } from './calls/call-ports.js'
import type { GroupList, ListResult } from './group-list.js'
import type { SharedLink } from './shared-link.js'

/** The host's part of the options of a group's `Lifecycle`. */
export interface GroupMemberPorts
  extends Pick<MemberPorts, 'directory' | 'identity' | 'name' | 'members' | 'network' | 'nextFileCheck' | 'saveTurn'> {
  readonly storage: NonNullable<MemberPorts['storage']>
  /** The name of the group. */
  readonly group: string
  /** The directory for the state machine's own files. It exists, and is deleted with the member. */
  readonly machineDirectory: string
  readonly signal: AbortSignalLike
  /** The settings to add to those of `startReplica`. */
  readonly settings: Pick<ReplicaSettings<unknown, unknown, unknown>, 'addressOf' | typeof TICKS | typeof DECLARED_VERSION>
  /** Whether every host can read a backup that names its group. */
  readonly mayNameBackups: () => boolean
  /** Must be called with each replica that the member opens. */
  readonly onReplica: (replica: Replica) => void
}

/** The key under which a member has its `GroupService`. */
export const SERVICE: unique symbol = Symbol('service')

export interface OpenedMember {
  readonly [SERVICE]?: GroupService
  /** Resolves when the member and its state machine have released their files: to null after `close`, or to the fatal error. */
  readonly closed: Promise<BalsaError | null>
  close(options: CloseOptions): Promise<void>
}

export type ListReplica = Pick<Replica<ListResult>, 'propose' | 'waitFor' | 'status' | 'supportedClusterVersion'>

export interface HostPorts<Opened extends OpenedMember> extends Pick<MemberPorts, 'clock' | 'random' | 'fileSystem' | 'crc32'> {
  readonly name: string
  /** The host's directory, whose lock the caller holds. The groups are in its folder `groups`. */
  readonly directory: string
  readonly logger: MemberLogger
  /** The link that the list's member was opened on. */
  readonly link: SharedLink
  /** The state machine of the list's member. */
  readonly list: GroupList
  /** Returns the current replica of the list's member. It needs `exactlyOnce: LIST_RESULTS`. */
  listReplica(): ListReplica
  /** The heartbeat interval of the groups. */
  readonly heartbeatIntervalMs: number
  readonly calls: CallSettings
  /** Whether a member whose directory is lost is replaced without a call. */
  readonly replaceLostDisk: boolean
  /** The most groups that may be placed on this host. */
  readonly maxGroups: number
  /** How many members a new group gets, unless the call names its hosts. Default: one on every host. */
  readonly replicas?: number | undefined
  /** The hosts of one zone may fail together. */
  readonly zone?: string | undefined
  /** Starts a `Lifecycle`. Nothing stays open if it fails. */
  openMember(ports: GroupMemberPorts): Promise<Opened>
  /** Returns the names of the folders in a directory that exists. */
  listFolders(path: string): Promise<readonly string[]>
  /** Durably deletes a directory with all that it holds. No error if it is missing. */
  removeDirectory(path: string): Promise<void>
}

/** Slower than a lone replica's, because a host pays for each heartbeat once per group. */
export const HOST_TIMEOUTS = { heartbeatIntervalMs: 250, electionTimeoutMs: 1500 } as const
