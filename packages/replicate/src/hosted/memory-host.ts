/** A lone host with the production lifecycle for its list and for each group, on in-memory I/O. */
import { crc32 } from '@balsa/host'
import { soleMember } from '@balsa/host/internal'
import { valueCodec } from '@balsa/node/internal'
import { type Clock, MemoryFileSystem, MemoryNetwork, type Random, type Replica } from '@balsa/raft'
import {
  callSettingsOf,
  GroupHost,
  GroupList,
  type GroupService,
  HOST_TIMEOUTS,
  Lifecycle,
  LIST_RESULTS,
  type ListResult,
  type Logger,
  type MemberPorts,
  type OpenedMember,
  type ReplicaSettings,
  SERVICE,
  SharedLink,
} from '@balsa/raft/internal'

type Settings = ReplicaSettings<unknown, unknown, unknown>

export interface MemoryHostPorts {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** Called for each group. */
  readonly newMember: (group: string) => { readonly stateMachine: Settings['stateMachine']; start(replica: Replica): GroupService }
}

export interface MemoryMember extends OpenedMember {
  readonly replica: Replica
}

export interface MemoryHost {
  readonly groups: GroupHost<MemoryMember>
  close(): Promise<void>
}

/** Small, because segments are preallocated, and a test suite opens many hosts. */
const LIST_SEGMENT_BYTES = 64 * 1024
const NEVER = (): Promise<never> => Promise.reject(new Error('a member in memory is alone'))

async function startMember(
  ports: Omit<MemberPorts, 'kind'>,
  settings: Settings,
  onReplica?: (replica: Replica) => void,
): Promise<MemoryMember> {
  const lifecycle = new Lifecycle({
    ...ports,
    kind: 'replica',
    reopens: false,
    // The clock skips ahead, which would look like a slow disk.
    open: async (context) => (await context.startReplica({ ...settings, core: HOST_TIMEOUTS, slowness: null })).replica,
    serve: (replica) => {
      onReplica?.(replica)
      return { replica, changeMembership: NEVER }
    },
  })
  await lifecycle.start()
  const { replica } = lifecycle.front
  return {
    replica,
    closed: lifecycle.stopped,
    close: async (options) => {
      await Promise.all([replica.close(options), lifecycle.close({})])
    },
  }
}

export async function startMemoryHost({ clock, random, logger, newMember }: MemoryHostPorts): Promise<MemoryHost> {
  const { members, ...identity } = soleMember()
  const name = members[0]?.name ?? ''
  const fileSystem = new MemoryFileSystem()
  const ports = { clock, random, logger, crc32, fileSystem, name, directory: '/data' }
  const [link, list] = [new SharedLink(clock), new GroupList()]
  const network = link.share({ ...link.network, createTransport: () => new MemoryNetwork(clock, random).transport(identity.memberId) })
  const own = { identity, members, network, storage: { segmentBytes: LIST_SEGMENT_BYTES } }
  const listMember = await startMember({ ...ports, ...own }, { stateMachine: list, exactlyOnce: LIST_RESULTS })
  /** The directories of the members' logs. */
  const directories = new Set<string>()
  const groups = new GroupHost<MemoryMember>({
    ...ports,
    ...HOST_TIMEOUTS,
    link,
    list,
    listReplica: () => listMember.replica as Replica<ListResult>,
    calls: callSettingsOf({}, valueCodec()),
    replaceLostDisk: false,
    maxGroups: Number.MAX_SAFE_INTEGER,
    openMember: async ({ settings, onReplica, ...given }) => {
      const member = newMember(given.group)
      directories.add(given.directory)
      const opened = await startMember({ ...ports, ...given }, { ...settings, stateMachine: member.stateMachine }, onReplica)
      return { ...opened, [SERVICE]: member.start(opened.replica) }
    },
    // No earlier run has left any.
    listFolders: () => Promise.resolve([]),
    removeDirectory: async (root) => {
      for (const directory of directories.values().filter((path) => path.startsWith(root))) {
        for (const file of await fileSystem.list(directory)) await fileSystem.remove(`${directory}/${file}`)
        directories.delete(directory)
      }
    },
  })
  return { groups, close: () => groups.close().then(() => listMember.close({})) }
}
