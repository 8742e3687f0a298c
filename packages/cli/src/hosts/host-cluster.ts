/** A cluster of hosts, as the endpoints lead to it. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterReport, HostReport, OperatorCall } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import type { Io } from '../io.js'
import { type CommonFlags, type CommonOptions, commonOptions, directoryOf, hasSecretFile, variable } from '../options.js'
import type { OutputFormat } from '../output.js'
import { UsageError } from '../text.js'
import { callHost, type Connection } from './host-call.js'
import { HostDialer, StartingError } from './host-dialer.js'

/** A state machine may block its host for a while, as when it takes a large snapshot. */
const MIN_SILENCE_MS = 30_000
const RETRY_MS = 100
/** The failures that say most about what to do come first. */
const PRECEDENCE: readonly BalsaError['code'][] = ['PERMISSION_DENIED', 'UNAUTHENTICATED', 'UNSUPPORTED', 'UNAVAILABLE']

/** Like `commonOptions`. A host has no client port, so BALSA_SECRET also applies to endpoints without a scheme, as in `Host.open`. */
export function hostOptions(flags: CommonFlags, io: Io, humanFormat?: OutputFormat): CommonOptions {
  if (directoryOf(flags, io) !== null)
    throw new UsageError('--endpoints must list the ports of running hosts; for a stopped one, use balsactl doctor --data-dir')
  if (flags.user !== undefined) throw new UsageError('a host has no users: omit --user, and pass its secret or a certificate')
  const options = commonOptions(flags, io, humanFormat)
  const hasOtherAccess = options.secure || hasSecretFile(flags) || (flags.cacert ?? flags.cert ?? flags.key) !== undefined
  if (hasOtherAccess || !variable(io, 'BALSA_SECRET')) return options
  return commonOptions({ ...flags, endpoints: options.endpoints.map((endpoint) => `peer://${endpoint}`).join(',') }, io, humanFormat)
}

export class HostCluster {
  readonly #options: CommonOptions
  readonly #dialer: HostDialer
  /** The endpoint at which each host has responded. Behind a tunnel, it is not the address that the other hosts use. */
  readonly #endpoints = new Map<string, string>()
  #clusterId: number | null = null

  /** Throws UsageError. */
  constructor(options: CommonOptions) {
    this.#options = options
    this.#dialer = new HostDialer(options)
  }

  /** The host waits for its list and for the other hosts in turn, each for up to --timeout. */
  async report(group?: string): Promise<ClusterReport> {
    return (await this.call({ type: 'report', group, timeoutMs: 2 * this.#options.timeoutMs })) as ClusterReport
  }

  /** Makes a call on the first endpoint that takes it. */
  async call(call: OperatorCall): Promise<unknown> {
    return callHost(await this.#connectAny(), call)
  }

  /** Connects to one particular host. */
  async connectTo({ name, address }: HostReport): Promise<Connection> {
    const endpoint = this.#endpoints.get(name) ?? address
    const connection = await this.#dial(endpoint).catch((cause: BalsaError) => {
      throw new BalsaError(cause.code, `cannot reach the host ${name} at ${endpoint}: ${cause.message}`, { cause, hint: cause.hint })
    })
    if (connection.name === name) return connection
    connection.socket.destroy()
    throw new BalsaError('UNAVAILABLE', `${endpoint} leads to the host ${connection.name} from here, not to ${name}`, {
      hint: `Put an address of ${name} first in --endpoints.`,
    })
  }

  /** Connects to the first of these hosts that can be reached. */
  async connectToOneOf(hosts: readonly HostReport[], what: string): Promise<Connection> {
    const failures = hosts.flatMap(({ error }) => error?.message ?? [])
    for (const host of hosts.filter(({ state }) => state === 'up')) {
      try {
        return await this.connectTo(host)
      } catch (error) {
        failures.push((error as BalsaError).message)
      }
    }
    const hint = 'balsactl host list shows their states and addresses.'
    throw new BalsaError('UNAVAILABLE', [`cannot reach ${what}`, ...failures].join('; '), { hint })
  }

  async #connectAny(): Promise<Connection> {
    const { endpoints, timeoutMs } = this.#options
    for (const endMs = performance.now() + timeoutMs; ; await sleep(RETRY_MS)) {
      const failures: BalsaError[] = []
      for (const endpoint of endpoints) {
        try {
          return await this.#dial(endpoint)
        } catch (error) {
          failures.push(error as BalsaError)
        }
      }
      if (performance.now() < endMs && failures.some((failure) => failure instanceof StartingError)) continue
      const [main] = failures.toSorted((a, b) => PRECEDENCE.indexOf(a.code) - PRECEDENCE.indexOf(b.code))
      const reasons = failures.map(({ message }, at) => `${endpoints[at]}: ${message}`)
      throw new BalsaError(main?.code ?? 'UNAVAILABLE', ['no host takes the call', ...reasons].join('; '), { hint: main?.hint })
    }
  }

  /** Throws only BalsaError. */
  async #dial(endpoint: string): Promise<Connection> {
    const host = await this.#dialer.dial(endpoint)
    this.#clusterId ??= host.clusterId
    if (host.clusterId !== this.#clusterId) {
      host.socket.destroy()
      throw new BalsaError('UNAVAILABLE', 'it belongs to another cluster', { hint: 'List only the hosts of one cluster in --endpoints.' })
    }
    this.#endpoints.set(host.name, endpoint)
    return { ...host, silenceMs: Math.max(MIN_SILENCE_MS, this.#options.timeoutMs) }
  }
}
