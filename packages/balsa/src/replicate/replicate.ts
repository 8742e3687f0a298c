import { NodeClock, NodeRandom } from '@balsa/host'
import { BalsaError, type CallOptions, checkOptions, type OptionKinds, type ReadOptions } from '@balsa/raft'
import { CLUSTER_OPTIONS, type ClusterOptions, configError } from '../cluster-options.js'
import type { BackupInfo, ManagementOptions } from '../embedded/managed-store.js'
import { type BackupRequest, backupRequest, type MembershipCalls } from '../embedded/membership-calls.js'
import { clusterOrSingle } from '../embedded/store-options.js'
import type { Replica } from '../node-replica.js'
import { checkOperatingOptions, OPERATING_OPTIONS, type OperatingCalls, type OperatingOptions } from '../replica/operating-options.js'
import { backupState } from './backup-format.js'
import { type Commands, type Definition, initialSnapshot } from './command-machine.js'
import { type CommandCalls, commandCalls, Instance, type InstanceReplica, machineOf, type Program, readProgram } from './instance.js'

export interface ReplicateOptions<State, Defined> extends ClusterOptions, OperatingOptions, Definition<State, Defined> {
  /** How long a command or read may take, retries included. Default 30,000; Infinity for no limit. */
  readonly timeoutMs?: number
}

/** Without `id` and `members`, the member is a single node that opens no port. */
type SingleOrClustered<State, Defined> = Omit<ReplicateOptions<State, Defined>, 'id' | 'members'> & Partial<ClusterOptions>

/** One member's handle on replicated state. */
export interface Replicated<State, Defined>
  extends AsyncDisposable,
    MembershipCalls,
    OperatingCalls,
    Pick<Replica, 'closed' | 'status' | 'on' | 'changeMembership'> {
  /**
   * Runs a command on every member, exactly once, and returns its result. Works on any member.
   * @throws What the command threw; the state is then unchanged. Refused: INVALID (not serializable), TOO_LARGE, FEATURE_UNAVAILABLE (a
   * member lacks the command), OVERLOADED, DEADLINE, ABORTED, STOPPED. OUTCOME_UNKNOWN when the call ends after the command was sent.
   */
  readonly commands: CommandCalls<Defined>
  /** The commands, with a signal or another timeout. */
  commandsWith(options: CallOptions): CommandCalls<Defined>
  /**
   * Returns a copy of what `reader` selects from the state. Linearizable, unless `options.consistency` says otherwise.
   * @throws What `reader` threw. INVALID (it changes the state, or its result is not serializable), DEADLINE, ABORTED, STOPPED, TOO_STALE.
   */
  read<Value>(reader: (state: State) => Value, options?: ReadOptions): Promise<Value>
  /**
   * Writes a backup for `balsactl snapshot restore`, with every command acknowledged before the call. With `stale` it holds what this
   * member has, and needs no quorum. An existing file is replaced atomically. The result's `revision` is a log index.
   * @throws DEADLINE without a quorum, or UNAVAILABLE if the file cannot be written.
   */
  backup(path: string, options?: ManagementOptions & { readonly stale?: boolean }): Promise<BackupInfo>
  /** Takes a snapshot, transfers leadership and stops this member. */
  close(): Promise<void>
}

const OPTIONS: OptionKinds<ReplicateOptions<unknown, unknown>> = {
  ...CLUSTER_OPTIONS,
  ...OPERATING_OPTIONS,
  initial: 'any',
  commands: 'object',
  timeoutMs: 'number',
}

const DEFAULT_TIMEOUT_MS = 30_000
/** Commands are small, and a restart runs all of them since the last snapshot again. */
const MAX_LOG_BYTES = 8 * 1024 * 1024

/**
 * Keeps a JavaScript value durable and identical on several processes. Resolves as soon as this member runs; commands and reads wait for a
 * majority. A corrupt log or snapshot is repaired first, which may wait for the peers. Without `id` and `members`, this is a single
 * node that opens no port, and can later grow into a cluster.
 * @example
 * const counter = await replicate({ dataDir, id, members, initial: { n: 0 }, commands: { add: (state, by: number) => (state.n += by) } })
 * await counter.commands.add(2)
 * await counter.read((state) => state.n)
 * @throws CONFIG for invalid options, and the errors of `Replica.open`.
 */
export async function replicate<State extends object, Defined extends Commands<State>>(
  options: SingleOrClustered<State, Defined>,
): Promise<Replicated<State, Defined>> {
  checkOptions('replicate', options, OPTIONS, 'CONFIG')
  const { initial, commands, timeoutMs = DEFAULT_TIMEOUT_MS, core = {}, limits = {} } = options
  if (timeoutMs <= 0) throw configError(`timeoutMs must be greater than 0, not ${timeoutMs}`)
  const program = readProgram({ initial, commands }, options.limits?.maxCommandBytes)
  const cluster = clusterOrSingle(options)
  checkOperatingOptions('replicate', options)
  const snapshots = { maxLogBytes: MAX_LOG_BYTES, ...options.snapshots }
  const { openNodeMember } = await import('../replica/node-member.js')
  const member = await openNodeMember({
    ...options,
    call: 'replicate',
    kind: 'replicate',
    cluster,
    reopens: true,
    deadlineMs: timeoutMs,
    settings: () => ({ core, limits, snapshots, busyPolling: false, stateMachine: machineOf(program) }),
  })
  const { replica } = member
  const instance = new Instance(program, replica as InstanceReplica, { clock: new NodeClock(), random: new NodeRandom() })
  const commandsWith = (call: CallOptions) =>
    commandCalls<Defined>(program, (name, args) => instance.call(name, args, { timeoutMs, ...call }))
  const close = (): Promise<void> => member.trySnapshot().then(() => replica.close({ transferLeadership: true }))
  return {
    ...member.membership,
    metrics: () => replica.metrics(),
    backup: async (path, call = {}) => backup(program, instance, replica, backupRequest(path, call, timeoutMs)),
    commands: commandsWith({}),
    commandsWith,
    read: <Value>(reader: (state: State) => Value, call?: ReadOptions) => instance.read(reader, { timeoutMs, ...call }) as Promise<Value>,
    closed: replica.closed,
    status: () => replica.status(),
    on: (type, listener) => replica.on(type, listener),
    changeMembership: (changes, call) => replica.changeMembership(changes, call),
    close,
    [Symbol.asyncDispose]: close,
  }
}

async function backup(
  program: Program,
  instance: Instance,
  replica: Replica,
  { path, stale, timeoutMs }: BackupRequest,
): Promise<BackupInfo> {
  let index = 0
  const whole = (state: unknown): unknown => {
    index = replica.status().appliedIndex
    return state
  }
  const state = await instance.read(whole, { timeoutMs, consistency: stale ? 'stale' : 'linearizable' })
  // The reader then saw `initial`, which must not replace a real backup.
  if (index === 0) throw new BalsaError('UNAVAILABLE', 'backup: this member has not applied any of its log yet')
  const machine = machineOf(program)
  await machine.restore(initialSnapshot(state))
  const { saveBackup } = await import('../embedded/save-backup.js')
  return saveBackup(path, () => backupState(index, machine.snapshot()))
}
