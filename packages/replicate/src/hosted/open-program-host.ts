/** Runs a program on a host on Node.js: `replicate`'s member for each group, and a typed handle in place of the host's client. */
import { NodeClock, NodeRandom } from '@balsa/host'
import { guardMethods, onReplica } from '@balsa/host/internal'
import {
  encodeValue,
  type HostedProgram,
  type NodeReplica,
  openCheckedHost,
  PORTABLE_CLIENT,
  replicaTuning,
  withTimeout,
} from '@balsa/node/internal'
import { errorsAsWarnings } from '@balsa/node/internal/opening'
import type { Replica } from '@balsa/raft'
import { OLDEST_SERVED_VERSION, type OpenedMember, SERVICE } from '@balsa/raft/internal'
import { MAX_LOG_BYTES, readDeadline } from '../defaults.js'
import type { InstanceReplica } from '../member-context.js'
import { assembleOnNode } from '../node-assembly.js'
import { nodeSupervisor } from '../node-supervisor.js'
import { type Commands, type Program, readProgram, requireVersion } from '../program.js'
import { programIdOf } from '../routing.js'
import type { ProgramHost, ProgramHostOptions, TenantMember } from './host-types.js'
import type { RoutePorts } from './tenant-route.js'
import { TenantService } from './tenant-service.js'
import { Tenants } from './tenants.js'

const hosted =
  (program: Program, { clock, random, programId }: RoutePorts): HostedProgram =>
  (directory, logger) => {
    let replica: Replica | undefined
    const assembly = assembleOnNode(program, directory, logger, () => replica !== undefined && replica.status().state !== 'running')
    return {
      newMachine: () => assembly.newMachine(),
      start: (member) => {
        replica = member.replica
        const instance = assembly.start(replica as InstanceReplica, { clock, random, logger, supervisor: nodeSupervisor })
        return new TenantService(instance, programId, member.takeOutcomeCounter())
      },
    }
  }

function tenantMember(replica: NodeReplica & OpenedMember, timeoutMs: number): TenantMember<object> {
  const { instance } = replica[SERVICE] as TenantService
  const member: TenantMember<object> = {
    closed: replica.closed,
    backup: (path, options) => replica.backup(path, options),
    status: () => instance.status(),
    read: async (reader, options = {}) => instance.read(reader, { timeoutMs, ...withTimeout(options) }) as Promise<never>,
  }
  return guardMethods(member, { read: onReplica('read') })
}

export async function openProgramHost(options: ProgramHostOptions<object, Commands<never>>): Promise<ProgramHost<object, Commands<never>>> {
  const timeoutMs = readDeadline(options)
  const program = readProgram(options, options.limits?.maxCommandBytes)
  requireVersion('Host.open', program)
  const ports = { clock: new NodeClock(), random: new NodeRandom(), programId: encodeValue(programIdOf(program)) }
  const { [PORTABLE_CLIENT]: clientOf, ...host } = await openCheckedHost({
    ...options,
    snapshots: { maxLogBytes: MAX_LOG_BYTES, ...replicaTuning(options).snapshots },
    maxClusterVersion: Math.max(OLDEST_SERVED_VERSION, program.maxClusterVersion),
    busyPolling: false,
    machines: { program: hosted(program, ports) },
  })
  // Bytes that a client proposes would not be entries of the program.
  Reflect.deleteProperty(host, 'client')
  const logger = options.logger ?? errorsAsWarnings((text) => process.emitWarning(`Host.open: ${options.dataDir}: ${text}`, 'BalsaWarning'))
  const tenants = new Tenants({ ...ports, program, timeoutMs, logger, clientOf })
  const close = (): Promise<void> => {
    tenants.isClosing = true
    return host.close()
  }
  return {
    ...host,
    tenant: (name) => tenants.handleOf(name),
    group: async (name, limit) => tenantMember(await host.group(name, limit), timeoutMs),
    close,
    [Symbol.asyncDispose]: close,
  }
}
