/** Makes the typed handles of one host's tenants. */
import { outsideContext } from '@balsa/host/internal'
import { BalsaError, type CallOptions } from '@balsa/raft'
import { type GroupClient, type GroupRoute, MAX_CALL_BYTES } from '@balsa/raft/internal'
import { checkOptions } from '@balsa/util/internal'
import { encodeCall } from '../call-entry.js'
import { LargeResults } from '../large-results.js'
import type { InstancePorts } from '../member-context.js'
import { type CallSetting, type CallTarget, COMMAND_OPTIONS, type ProgramCalls, programCalls } from '../program-calls.js'
import { CHANGE_WAIT_MS, type GroupAnswer, QueryStreams } from '../query-streams.js'
import { settle } from '../results.js'
import { type Limit, type RoutePorts, TenantRoute } from './tenant-route.js'

export interface TenantPorts extends RoutePorts, Omit<CallSetting, 'streams'> {
  readonly logger: Pick<InstancePorts['logger'], 'error'>
  clientOf(name: string): GroupClient
}

/** Leaves room in a message for the program's id and the session's header. */
const MAX_SENT_BYTES = MAX_CALL_BYTES - 64 * 1024

function requireFit(what: string, bytes: Uint8Array, maxBytes: number): void {
  const limit = Math.min(maxBytes, MAX_SENT_BYTES)
  if (bytes.length > limit) throw new BalsaError('TOO_LARGE', `${what} of ${bytes.length} bytes exceeds the limit of ${limit}`)
}

export class Tenants {
  /** Set when the application closes the host. Subscriptions then end without an error. */
  isClosing = false
  readonly #ports: TenantPorts
  readonly #setting: CallSetting
  readonly #routes = new WeakMap<GroupRoute, TenantRoute>()
  readonly #largeResults: LargeResults

  constructor(ports: TenantPorts) {
    this.#ports = ports
    this.#setting = { program: ports.program, timeoutMs: ports.timeoutMs, streams: new QueryStreams() }
    this.#largeResults = new LargeResults(ports.logger)
  }

  /** Throws INVALID. */
  handleOf<Defined, Named>(name: string): ProgramCalls<Defined, Named> {
    const client = this.#ports.clientOf(name)
    const target: CallTarget = {
      call: (command, args, options) => this.#call(client, command, args, options),
      answer: async (payload, options) => {
        requireFit('a query', payload, Infinity)
        return (await this.#run(client, options, (route, limit) => route.read(payload, limit))) as GroupAnswer
      },
      nextAnswer: (payload, last) => this.#run(client, { timeoutMs: CHANGE_WAIT_MS }, (route, limit) => route.read(payload, limit, last)),
      isClosing: () => this.isClosing,
    }
    return programCalls(target, this.#setting)
  }

  async #call(client: GroupClient, ...[name, args, options]: Parameters<CallTarget['call']>): Promise<unknown> {
    checkOptions(`command ${name}`, options, COMMAND_OPTIONS)
    const entry = encodeCall(name, args, options.requestId)
    requireFit('a command', entry, this.#ports.program.maxEntryBytes)
    const result = await outsideContext(() => this.#run(client, options, (route, limit) => route.call(entry, limit)))
    const value = settle(result)
    this.#largeResults.check(name, value, result.value.length)
    return value
  }

  #run<Value>(client: GroupClient, options: CallOptions, call: (route: TenantRoute, limit: Limit) => Promise<Value>): Promise<Value> {
    const { timeoutMs = Infinity, signal } = options
    const untilMs = Math.min(options.untilMs ?? Infinity, this.#ports.clock.now() + timeoutMs)
    const limit = signal === undefined ? { untilMs } : { untilMs, signal }
    return client.run(limit, (route) => call(this.#routes.getOrInsertComputed(route, this.#newRoute), limit))
  }

  readonly #newRoute = (route: GroupRoute): TenantRoute => new TenantRoute(this.#ports, route)
}
