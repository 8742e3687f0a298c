import { bindContext, boundLogger, guardMethods, outsideContext } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import { checkOptions, type OptionKinds } from '@balsa/util/internal'
import { type Cluster, configError, readClusterOptions } from '../cluster-options.js'
import { REPLICA_OPTIONS } from '../node-replica.js'
import { checkOperatingOptions } from '../replica/operating-options.js'
import type { Host, HostOptions } from './host-types.js'
import type { AnyHostOptions, WithPortableClient } from './hosted-program.js'

const { members: hosts, ...SHARED_OPTIONS } = REPLICA_OPTIONS
export const HOST_OPTIONS: OptionKinds<HostOptions> = { ...SHARED_OPTIONS, hosts, maxGroups: 'number', replicas: 'number', zone: 'string' }

/** The hosts are the members of the list of groups, so only the option's name differs. */
function readHosts(options: Omit<HostOptions, 'stateMachine' | 'exactlyOnce'>): Cluster {
  try {
    return readClusterOptions({ ...options, members: options.hosts })
  } catch (error) {
    const renamed = (text: string): string => text.replace(/\bmembers\b/g, 'hosts')
    throw error instanceof BalsaError && error.code === 'CONFIG'
      ? configError(renamed(error.message), error.hint && renamed(error.hint))
      : error
  }
}

/** Opens a host whose options have the right names and types. */
export async function openCheckedHost<Result, Query, Answer>(
  options: AnyHostOptions<Result, Query, Answer>,
): Promise<Host<Result, Query, Answer> & WithPortableClient> {
  const cluster = readHosts(options)
  for (const name of ['maxGroups', 'replicas'] as const) {
    const value = options[name] ?? 1
    if (!Number.isSafeInteger(value) || value < 1) throw configError(`${name} must be a whole number from 1, not ${value}`)
  }
  if (options.zone === '') throw configError('zone must not be empty')
  checkOperatingOptions('Host.open', options)
  const bound = { ...options, ...boundLogger(options) }
  const { openHost } = await import('./open-host.js')
  return guardMethods(await outsideContext(() => openHost(bound, cluster)))
}

/** Opens a host for the application's own state machines. */
export async function openMachineHost<Result, Query, Answer>(
  options: HostOptions<Result, Query, Answer>,
): Promise<Host<Result, Query, Answer>> {
  checkOptions('Host.open', options, HOST_OPTIONS, 'CONFIG')
  if (typeof options.stateMachine !== 'function') {
    const hint = 'Pass initial and commands, or stateMachine: ({ name, directory }) => new YourMachine(directory).'
    throw configError('stateMachine must be a function', hint)
  }
  return openCheckedHost({ ...options, machines: { create: bindContext(options.stateMachine) } })
}
