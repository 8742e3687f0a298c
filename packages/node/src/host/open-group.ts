/** Opens a host's member of one group: what `Replica.open` does, without a port or a lock of its own. */
import { guardReplica, holdLargeFile, type NodePorts } from '@balsa/host/internal'
import { BalsaError, type CallOptions, type ReadOptions, type Replica } from '@balsa/raft'
import { type GroupMemberPorts, LeaderWait, Lifecycle, type Logger, MemberNames, type ReplicaSettings, SERVICE } from '@balsa/raft/internal'
import { errorsAsWarnings } from '../embedded/opening.js'
import { MEMBERSHIP_DEADLINE_MS } from '../node-replica.js'
import { applicationCalls } from '../replica/application-calls.js'
import { closeSource, planReplica, warnerOf } from '../replica/node-member.js'
import type { NodeReplica } from '../replica/node-replica-type.js'
import { type MachineFactory, openMachine } from '../replica/user-machine.js'
import type { GroupContext } from './host-types.js'
import type { AnyHostOptions, ProgramMember } from './hosted-program.js'

export interface GroupPlan<Result, Query, Answer> extends Pick<AnyHostOptions<Result, Query, Answer>, 'machines' | 'logger'> {
  readonly settings: Omit<ReplicaSettings<Result, Query, Answer>, 'stateMachine'>
  readonly ports: NodePorts
  readonly token: string
}

const refuseChange = (): Promise<never> =>
  Promise.reject(new BalsaError('INVALID', "a group's members are changed through its host", { hint: 'Call move or resize on the host.' }))

/** The list of groups would not know of such a change. */
const MEMBERSHIP_CALLS: Partial<NodeReplica> = {
  addMember: refuseChange,
  promoteMember: refuseChange,
  removeMember: refuseChange,
  replaceMember: refuseChange,
  changeMembership: refuseChange,
}

type Reads = Pick<Replica, 'read' | 'readWithAge' | 'readIndex'>

/** A host opens members and moves leaders by itself, so a read in a healthy group would otherwise fail now and then. */
function retriedReads({ read, readWithAge, readIndex }: Reads, leader: LeaderWait): Reads {
  const retried = <Value>(attempt: (options: CallOptions) => Promise<Value>, options: ReadOptions = {}): Promise<Value> =>
    options?.consistency === 'stale' ? attempt(options) : leader.retry(options, attempt)
  return {
    read: (query, options) => retried((limited) => read(query, limited), options),
    readWithAge: (query, options) => retried((limited) => readWithAge(query, limited), options),
    readIndex: (options) => retried(readIndex, options),
  }
}

function withGroup(logger: Logger, group: string): Logger {
  const at = (level: keyof Logger) => (fields: object, message: string) => logger[level]({ group, ...fields }, message)
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') }
}

function machinesOf<Result, Query, Answer>(
  { machines }: GroupPlan<Result, Query, Answer>,
  group: GroupContext,
  logger: Logger,
): { readonly create: MachineFactory<Result, Query, Answer>; readonly program?: ProgramMember } {
  if ('create' in machines) return { create: () => machines.create(group) }
  const program = machines.program(group.directory, logger)
  return { create: program.newMachine as MachineFactory<Result, Query, Answer>, program }
}

export async function openGroup<Result, Query, Answer>(
  plan: GroupPlan<Result, Query, Answer>,
  { group: name, machineDirectory: directory, settings, mayNameBackups, onReplica, ...member }: GroupMemberPorts,
): Promise<NodeReplica<Result, Query, Answer>> {
  const given = plan.logger && withGroup(plan.logger, name)
  const warn = warnerOf(`Host.open: ${plan.ports.directory}: group ${JSON.stringify(name)}`, given)
  const ports = { ...plan.ports, ...member, logger: new MemberNames(member.members).inLog(given ?? errorsAsWarnings(warn)) }
  const { create, program } = machinesOf(plan, { name, directory }, ports.logger)
  const source = await openMachine(create, { ...plan.settings, ...settings })
  const kind = program === undefined ? source.kind : 'replicate'
  const beforeUnlock = (): Promise<void> => closeSource(source, warn)
  const calls = { token: plan.token, deadlineMs: MEMBERSHIP_DEADLINE_MS, mayRejoin: false, isClustered: true }
  const planned = planReplica({ ...source, kind, ...calls, ...(given && { logger: given }), beforeUnlock, onReplica }, ports, warn)
  const lifecycle = new Lifecycle({ ...ports, ...planned, holdFile: holdLargeFile }, planned.health)
  try {
    await lifecycle.start()
  } catch (error) {
    await beforeUnlock()
    throw error
  }
  const { member: opened } = planned.onStarted(lifecycle, { path: member.directory, close: () => Promise.resolve() })
  opened.groupOfBackups = () => (mayNameBackups() ? name : undefined)
  if (program === undefined) Object.assign(opened.replica, retriedReads(opened.replica, new LeaderWait(ports.clock, opened.replica)))
  const replica = Object.assign(opened.replica, applicationCalls(opened), MEMBERSHIP_CALLS) as NodeReplica<Result, Query, Answer>
  // The application never gets the replica of a program.
  return program === undefined ? guardReplica(replica) : Object.assign(replica, { [SERVICE]: program.start(opened) })
}
