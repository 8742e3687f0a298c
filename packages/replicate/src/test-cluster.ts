import { bindOptions, guardMethods, outsideContext } from '@balsa/host/internal'
import { type Deadline, isObject, valueCodec } from '@balsa/node/internal'
import { BalsaError, type CallOptions, type DiskStateMachine } from '@balsa/raft'
import { TestCluster, type TestClusterOptions } from '@balsa/sim'
import { MACHINE_HOST } from '@balsa/sim/internal'
import { MemberFiles } from './disk-testing/member-files.js'
import type { ReplicatedStatus } from './instance.js'
import type { Commands, Definition } from './program.js'
import type { CommandCalls, CommandOptions, TimerListOptions } from './program-calls.js'
import type { TimerInfo } from './queries.js'
import { openReplicated } from './test-members.js'

type AtMember = CallOptions & Deadline & { readonly member?: number }
type AnyCluster = TestCluster<unknown, unknown, unknown>

/** Options of `testCluster` for the `initial` and `commands` of `replicate`. */
export interface ReplicatedTestOptions<State, Defined, Named = unknown>
  extends Definition<State, Defined, Named>,
    Omit<TestClusterOptions<unknown, unknown, unknown>, 'machine' | 'fingerprint' | 'opened' | 'exactlyOnce'> {
  /** An earlier release of the program. The cluster starts with it, and then deploys this one. */
  readonly from?: Omit<Definition<never, Commands<never>>, 'initial'> & {
    readonly initial: object
    /** A state that this release has produced, such as a copy from production. It replaces the state before the deploy. */
    readonly state?: object
  }
}

/** Options of `testCluster` for a state machine with real files. */
export interface DiskTestOptions<Result, Query, Answer> extends Omit<TestClusterOptions<Result, Query, Answer>, 'machine' | 'fingerprint'> {
  /** Opens the state each time a member starts. The directory is empty or holds what a crash has left, and must hold all of its files. */
  readonly open: (
    directory: string,
    member: number,
  ) => DiskStateMachine<Result, Query, Answer> | Promise<DiskStateMachine<Result, Query, Answer>>
  /** Returns equal strings for equal states, without their indexes. With it, a member's state is checked after each command and start. */
  readonly fingerprint?: (machine: DiskStateMachine<Result, Query, Answer>) => string
}

type MachineOptions = TestClusterOptions<unknown, unknown, unknown>

function openMachines(given: MachineOptions | DiskTestOptions<unknown, unknown, unknown>): Promise<AnyCluster> {
  const options = given?.exactlyOnce === true ? { ...given, exactlyOnce: valueCodec() } : given
  if (!isObject(options) || !('open' in options)) return TestCluster.open(options)
  if ('machine' in options) throw new BalsaError('INVALID', 'testCluster: pass either machine or open')
  const { open, ...rest } = options
  const hosted: object = { ...rest, [MACHINE_HOST]: new MemberFiles(open) }
  return TestCluster.open(hosted as MachineOptions)
}

/** A test cluster for the `initial` and `commands` of `replicate`. Calls go to the leader unless they name a member. */
export interface ReplicatedTestCluster<State, Defined, Named = unknown> extends Omit<AnyCluster, 'propose' | 'read' | 'query' | 'call'> {
  /** Runs a command, and advances virtual time until it has a result. */
  readonly commands: CommandCalls<Defined>
  /** Like `commands`, but every call uses the given member, timeout or request id. */
  commandsWith(options: AtMember & CommandOptions): CommandCalls<Defined>
  /** Runs a query, linearizably. Advances virtual time until it has a result. */
  readonly queries: CommandCalls<Named>
  /** Like `queries`, but every call uses the given member or timeout. */
  queriesWith(options: AtMember): CommandCalls<Named>
  /** Lists the timers that have not taken effect yet, as `replicate` does. */
  timers(options?: AtMember & TimerListOptions): Promise<TimerInfo[]>
  /** Returns what `reader` selects from the state, linearizably. Advances virtual time until the read is done. */
  read<Value>(reader: (state: State) => Value, options?: AtMember): Promise<Value>
  /** Reads what one member has applied, without letting time pass. */
  query<Value>(member: number, reader: (state: State) => Value): Value
  /** Returns a member's status, as `replicate` does. Throws UNAVAILABLE while the member is down. */
  status(member: number): ReplicatedStatus
  /**
   * Restarts the members, or those listed, one at a time with another release of the program. Returns this cluster with its types.
   * @throws The error of a migration that fails, or INVALID if a field of `initial` needs a migration.
   */
  deploy<Next extends object, NextDefined extends Commands<Next>, NextNamed = unknown>(
    program: Definition<Next, NextDefined, NextNamed>,
    options?: { readonly members?: readonly number[] },
  ): Promise<ReplicatedTestCluster<Next, NextDefined, NextNamed>>
  /** The errors that the members have logged. In production they go to the logger, or become process warnings. */
  readonly warnings: readonly string[]
}

/**
 * Starts a simulated cluster, with virtual time, network and disks, for the `initial` and `commands` of `replicate`.
 * @example
 * const cluster = await testCluster({ seed: 7, initial: { n: 0 }, commands: { add: (state, by: number) => (state.n += by) } })
 * cluster.crash(await cluster.leader())
 * await cluster.commands.add(2)
 * @throws INVALID or CONFIG for invalid options. Later calls throw, naming the seed, when members diverge.
 */
export function testCluster<State extends object, Defined extends Commands<State>, Named = unknown>(
  options: ReplicatedTestOptions<State, Defined, Named>,
): Promise<ReplicatedTestCluster<State, Defined, Named>>
/**
 * Starts a simulated cluster for a `DiskStateMachine` in temporary directories. Virtual time waits for its I/O. End the test with `close`.
 * @throws INVALID for invalid options. Later calls throw, naming the seed, when members diverge.
 */
export function testCluster<Result, Query, Answer>(
  options: DiskTestOptions<Result, Query, Answer>,
): Promise<TestCluster<Result, Query, Answer>>
/**
 * Starts a simulated cluster, with virtual time, network and disks, for a `StateMachine`.
 * @example
 * const cluster = await testCluster({ seed: 7, machine: () => new Counter() })
 * await cluster.propose(Uint8Array.of(2))
 * @throws INVALID for invalid options. Later calls throw, naming the seed, when members diverge.
 */
export function testCluster<Result, Query, Answer>(
  options: TestClusterOptions<Result, Query, Answer>,
): Promise<TestCluster<Result, Query, Answer>>
export function testCluster(
  options: ReplicatedTestOptions<object, Commands<object>> | MachineOptions | DiskTestOptions<unknown, unknown, unknown>,
): Promise<unknown> {
  const bound = bindOptions(options) as typeof options
  return outsideContext(async () =>
    guardMethods(await (isObject(bound) && 'commands' in bound ? openReplicated(bound) : openMachines(bound))),
  )
}
