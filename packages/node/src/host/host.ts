import { bindContext, boundLogger, guardMethods, outsideContext } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import { checkOptions, type OptionKinds } from '@balsa/util/internal'
import { type Cluster, configError, readClusterOptions } from '../cluster-options.js'
import { REPLICA_OPTIONS } from '../node-replica.js'
import { checkOperatingOptions } from '../replica/operating-options.js'
import type { Host as OpenedHost, HostOptions } from './host-types.js'

const { members: hosts, ...SHARED_OPTIONS } = REPLICA_OPTIONS
const OPTIONS: OptionKinds<HostOptions> = { ...SHARED_OPTIONS, hosts, maxGroups: 'number', replicas: 'number', zone: 'string' }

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

/** Runs many Raft groups on one port and in one directory. */
export type Host<Result = unknown, Query = unknown, Answer = unknown> = OpenedHost<Result, Query, Answer>

/** Opens hosts, which run many groups each. */
export const Host = {
  /**
   * Starts a host, and begins to open the groups that it had. Resolves when it runs, or with `join` has joined.
   * @throws As `Replica.open`.
   */
  async open<Result, Query, Answer>(options: HostOptions<Result, Query, Answer>): Promise<Host<Result, Query, Answer>> {
    const call = 'Host.open'
    checkOptions(call, options, OPTIONS, 'CONFIG')
    const cluster = readHosts(options)
    if (typeof options.stateMachine !== 'function')
      throw configError('stateMachine must be a function', 'Pass stateMachine: ({ name, directory }) => new YourMachine(directory).')
    for (const name of ['maxGroups', 'replicas'] as const) {
      const value = options[name] ?? 1
      if (!Number.isSafeInteger(value) || value < 1) throw configError(`${name} must be a whole number from 1, not ${value}`)
    }
    if (options.zone === '') throw configError('zone must not be empty')
    checkOperatingOptions(call, options)
    const bound = { ...options, ...boundLogger(options), stateMachine: bindContext(options.stateMachine) }
    const { openHost } = await import('./open-host.js')
    return guardMethods(await outsideContext(() => openHost(bound, cluster)))
  },
}
