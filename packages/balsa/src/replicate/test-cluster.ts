import { createHash } from 'node:crypto'
import { BalsaError, type CallOptions, type StateMachine } from '@balsa/raft'
import { TestCluster, type TestClusterOptions } from '@balsa/sim'
import type { Commands, Definition, Reader } from './command-machine.js'
import { type CommandCalls, commandCalls, Instance, type InstanceReplica, machineOf, type Program, readProgram } from './instance.js'
import { decodeValue, isObject } from './values.js'

type AtMember = CallOptions & { readonly member?: number }
type AnyCluster = TestCluster<unknown, unknown, unknown>

export interface ReplicatedTestOptions<State, Defined>
  extends Definition<State, Defined>,
    Omit<TestClusterOptions<unknown, unknown, unknown>, 'machine' | 'fingerprint' | 'opened'> {}

/** A test cluster for the `initial` and `commands` of `replicate`. Calls go to the leader unless they name a member. */
export interface ReplicatedTestCluster<State, Defined> extends Omit<AnyCluster, 'propose' | 'read' | 'query' | 'call'> {
  readonly commands: CommandCalls<Defined>
  commandsWith(options: AtMember): CommandCalls<Defined>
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
 * @throws INVALID or CONFIG for invalid options. Later calls throw, naming the seed, when a command is not deterministic.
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
  return isObject(options) && 'commands' in options ? openReplicated(options) : TestCluster.open(options)
}

async function openReplicated({ initial, commands, ...rest }: ReplicatedTestOptions<object, Commands<object>>): Promise<unknown> {
  if ('machine' in rest) throw new BalsaError('INVALID', 'testCluster: pass either machine, or initial and commands')
  const program = readProgram({ initial, commands }, rest.limits?.maxCommandBytes)
  const instances = new Map<number, Instance>()
  const fingerprints = new WeakMap<object, () => string>()
  const cluster: AnyCluster = await TestCluster.open({
    ...rest,
    machine: () => {
      const { machine, fingerprint } = watchedMachine(program)
      fingerprints.set(machine, fingerprint)
      return machine
    },
    fingerprint: (machine) => fingerprints.get(machine)?.() ?? '',
    opened: (replica, ports) => instances.set(replica.id, new Instance(program, replica as InstanceReplica, ports)),
  })
  await cluster.until(() => cluster.members.every((id) => instances.get(id)?.isAnnounced === true))
  const query = cluster.query.bind(cluster)
  const commandsWith = (options: AtMember) =>
    commandCalls(program, (name, args) =>
      cluster.call(options, 'OUTCOME_UNKNOWN', async ({ id }, call) => instances.get(id)?.call(name, args, call)),
    )
  return Object.assign(cluster, {
    commands: commandsWith({}),
    commandsWith,
    read: (reader: Reader, options: AtMember = {}) =>
      cluster.call(options, 'UNAVAILABLE', async ({ id }, call) => instances.get(id)?.read(reader, call)),
    query: (member: number, reader: Reader) => decodeValue(query(member, reader) as Uint8Array),
  })
}

/** The cluster takes the fingerprint after each entry. An offence is thrown there, because a throw inside a command only rejects it. */
function watchedMachine(program: Program): { machine: StateMachine; fingerprint: () => string } {
  let offence: string | null = null
  const commands: Record<string, Commands<never>[string]> = {}
  for (const [name, command] of Object.entries(program.commands)) {
    const report = (source: string) =>
      (offence = `command "${name}" is not deterministic: it uses ${source}. Pass the value as an argument.`)
    commands[name] = (...args) => watchGlobals(report, () => command.apply(program.commands, args))
  }
  const machine = machineOf({ ...program, commands })
  const fingerprint = (): string => {
    if (offence !== null) throw new Error(offence)
    return createHash('sha256')
      .update(machine.query((state) => state))
      .digest('hex')
  }
  return { machine, fingerprint }
}

/** Comparing states would miss these: simulated members read the same real clock, and a random branch is mostly not taken. */
function watchGlobals(report: (source: string) => void, run: () => unknown): unknown {
  const realDate = Date
  const { random } = Math
  const reporting = <Value>(source: string, value: Value): Value => {
    report(source)
    return value
  }
  Math.random = () => reporting('Math.random()', random())
  globalThis.Date = new Proxy(realDate, {
    get: (target, key): unknown => (key === 'now' ? () => reporting('Date.now()', target.now()) : Reflect.get(target, key)),
    apply: (target) => reporting('Date()', target()),
    construct: (target, args) => (args.length === 0 ? reporting('new Date()', new target()) : (Reflect.construct(target, args) as Date)),
  })
  try {
    return run()
  } finally {
    globalThis.Date = realDate
    Math.random = random
  }
}
