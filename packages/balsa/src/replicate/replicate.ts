import { NodeClock, NodeRandom } from '@balsa/host'
import { type CallOptions, checkOptions, type OptionKinds, type ReadOptions } from '@balsa/raft'
import { CLUSTER_OPTIONS, type ClusterOptions, configError } from '../cluster-options.js'
import type { OpenReplicaOptions, Replica } from '../node-replica.js'
import type { Commands, Definition } from './command-machine.js'
import { type CommandCalls, commandCalls, Instance, machineOf, readProgram } from './instance.js'
import { RepairingReplica } from './repairing-replica.js'

type Tuning = Pick<OpenReplicaOptions<unknown, unknown, unknown>, 'dataDir' | 'core' | 'snapshots' | 'limits'>

export interface ReplicateOptions<State, Defined> extends ClusterOptions, Tuning, Definition<State, Defined> {
  /** How long a command or read may take, retries included. Default 30,000; Infinity for no limit. */
  readonly timeoutMs?: number
}

/** One member's handle on replicated state. */
export interface Replicated<State, Defined> extends AsyncDisposable, Pick<Replica, 'closed' | 'status' | 'on' | 'changeMembership'> {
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
  /** Takes a snapshot, transfers leadership and stops this member. */
  close(): Promise<void>
}

const OPTIONS: OptionKinds<ReplicateOptions<unknown, unknown>> = {
  ...CLUSTER_OPTIONS,
  dataDir: 'string',
  initial: 'any',
  commands: 'object',
  timeoutMs: 'number',
  core: 'object',
  snapshots: 'object',
  limits: 'object',
}

const DEFAULT_TIMEOUT_MS = 30_000
/** Commands are small, and a restart runs all of them since the last snapshot again. */
const MAX_LOG_BYTES = 8 * 1024 * 1024

/**
 * Keeps a JavaScript value durable and identical on several processes. Resolves as soon as this member runs; commands and reads wait for a
 * majority. A corrupt log or snapshot is repaired first, which may wait for the peers.
 * @example
 * const counter = await replicate({ dataDir, id, members, initial: { n: 0 }, commands: { add: (state, by: number) => (state.n += by) } })
 * await counter.commands.add(2)
 * await counter.read((state) => state.n)
 * @throws CONFIG for invalid options, and the errors of `Replica.open`.
 */
export async function replicate<State extends object, Defined extends Commands<State>>(
  options: ReplicateOptions<State, Defined>,
): Promise<Replicated<State, Defined>> {
  checkOptions('replicate', options, OPTIONS, 'CONFIG')
  const { initial, commands, timeoutMs = DEFAULT_TIMEOUT_MS, ...rest } = options
  if (timeoutMs <= 0) throw configError(`timeoutMs must be greater than 0, not ${timeoutMs}`)
  const program = readProgram({ initial, commands }, options.limits?.maxCommandBytes)
  const replica = await RepairingReplica.open(() => ({
    ...rest,
    busyPolling: false,
    snapshots: { maxLogBytes: MAX_LOG_BYTES, ...rest.snapshots },
    stateMachine: machineOf(program),
  }))
  const instance = new Instance(program, replica, { clock: new NodeClock(), random: new NodeRandom() })
  const commandsWith = (call: CallOptions) =>
    commandCalls<Defined>(program, (name, args) => instance.call(name, args, { timeoutMs, ...call }))
  const { close } = replica
  return {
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
