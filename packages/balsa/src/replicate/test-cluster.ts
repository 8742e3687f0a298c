import { createHash } from 'node:crypto'
import { outsideContext } from '@balsa/host/internal'
import { BalsaError, type CallOptions } from '@balsa/raft'
import { hasRule } from '@balsa/raft/internal'
import { TestCluster, type TestClusterOptions } from '@balsa/sim'
import { bindOptions, guardMethods } from '../context-boundary.js'
import { type Assembly, assemble, type CommandCalls, commandCalls, type Instance } from './instance.js'
import { watchCommands } from './legacy/determinism.js'
import type { InstanceReplica } from './member-context.js'
import { type Commands, type Definition, readProgram } from './program.js'
import type { Code } from './state/transaction.js'
import { decodeValue, isObject } from './values.js'

type AtMember = CallOptions & { readonly member?: number }
type AnyCluster = TestCluster<unknown, unknown, unknown>

/** Options of `testCluster` for the `initial` and `commands` of `replicate`. */
export interface ReplicatedTestOptions<State, Defined>
  extends Definition<State, Defined>,
    Omit<TestClusterOptions<unknown, unknown, unknown>, 'machine' | 'fingerprint' | 'opened'> {}

/** A test cluster for the `initial` and `commands` of `replicate`. Calls go to the leader unless they name a member. */
export interface ReplicatedTestCluster<State, Defined> extends Omit<AnyCluster, 'propose' | 'read' | 'query' | 'call'> {
  /** Runs a command, and advances virtual time until it has a result. */
  readonly commands: CommandCalls<Defined>
  /** Like `commands`, but every call uses the given member or timeout. */
  commandsWith(options: AtMember): CommandCalls<Defined>
  /** Returns what `reader` selects from the state, linearizably. Advances virtual time until the read is done. */
  read<Value>(reader: (state: State) => Value, options?: AtMember): Promise<Value>
  /** Reads what one member has applied, without letting time pass. */
  query<Value>(member: number, reader: (state: State) => Value): Value
}

/**
 * Starts a simulated cluster, with virtual time, network and disks, for the `initial` and `commands` of `replicate`.
 * @example
 * const cluster = await testCluster({ seed: 7, initial: { n: 0 }, commands: { add: (state, by: number) => (state.n += by) } })
 * cluster.crash(await cluster.leader())
 * await cluster.commands.add(2)
 * @throws INVALID or CONFIG for invalid options. Later calls throw, naming the seed, when members diverge.
 */
export function testCluster<State extends object, Defined extends Commands<State>>(
  options: ReplicatedTestOptions<State, Defined>,
): Promise<ReplicatedTestCluster<State, Defined>>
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
  options: ReplicatedTestOptions<object, Commands<object>> | TestClusterOptions<unknown, unknown, unknown>,
): Promise<unknown> {
  const bound = bindOptions(options) as typeof options
  return outsideContext(async () =>
    guardMethods(await (isObject(bound) && 'commands' in bound ? openReplicated(bound) : TestCluster.open(bound))),
  )
}

const ignore = (): void => undefined
const HOST = { pause: () => Promise.resolve(), keepAside: () => Promise.reject(new Error('the members have diverged')) }

async function openReplicated({
  initial,
  commands,
  migrations,
  maxClusterVersion,
  ...rest
}: ReplicatedTestOptions<object, Commands<object>>): Promise<object> {
  if ('machine' in rest) throw new BalsaError('INVALID', 'testCluster: pass either machine, or initial and commands')
  const given = readProgram({ initial, commands, migrations, maxClusterVersion }, rest.limits?.maxCommandBytes)
  let violation: string | undefined
  const runsOnce = hasRule(given.maxClusterVersion, 'replicatedChanges')
  const program = runsOnce ? given : { ...given, commands: watchCommands(given.commands, (message) => (violation ??= message)) }
  const assemblies = new Map<number, Assembly>()
  const instances = new Map<number, Instance | undefined>()
  const logger = { info: ignore, error: ignore }
  const cluster: AnyCluster = await TestCluster.open<unknown, unknown, unknown>({
    ...rest,
    machine: (member) => {
      const assembly = assemble(program, { ...HOST, onMistake: ({ message }) => (violation ??= message) })
      assemblies.set(member, assembly)
      return assembly.newMachine()
    },
    fingerprint: (machine) => {
      // Throw the violation here, after each entry. Throwing inside the command would only reject that call.
      if (violation !== undefined) throw new Error(violation)
      return createHash('sha256')
        .update(machine.query((state: unknown) => state) as Uint8Array)
        .digest('hex')
    },
    opened: (replica, ports) =>
      instances.set(replica.id, assemblies.get(replica.id)?.start(replica as InstanceReplica, { ...ports, logger })),
  })
  const isServing = (instance?: Instance): boolean =>
    instance?.isReady === true && instance.machine.data.mode === (runsOnce ? 'changes' : 'calls')
  await cluster.until(() => cluster.members.every((id) => isServing(instances.get(id))))
  const query = cluster.query.bind(cluster)
  const commandsWith = (options: AtMember) =>
    commandCalls(program, async (name, args) => {
      const result = await cluster.call(options, 'OUTCOME_UNKNOWN', async ({ id }, call) => instances.get(id)?.call(name, args, call))
      if (violation !== undefined) throw new Error(violation)
      return result
    })
  return Object.assign(cluster, {
    commands: commandsWith({}),
    commandsWith,
    read: (reader: Code, options: AtMember = {}) =>
      cluster.call(options, 'UNAVAILABLE', async ({ id }, call) => instances.get(id)?.read(reader, call)),
    query: (member: number, reader: Code) => decodeValue(query(member, reader) as Uint8Array),
  })
}
