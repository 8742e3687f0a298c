/**
 * The calls of one group, on any host. It finds the group by its name in the host's own list, and follows it through moves and restores.
 * It never follows the name to a group that was created after a deletion, because that may belong to somebody else.
 */
import { BalsaError } from '@balsa/util/internal'
import type { StateMachine } from '../../ports/state-machine.js'
import { type CallOptions, isBytes } from '../../replica/calls/calls.js'
import type { Proposed } from '../../replica/calls/proposals.js'
import { copyOfCommand } from '../../replica/command-copies.js'
import { MAX_CALL_BYTES } from '../../replica/peers/peer-calls.js'
import { type ReadOptions, requireReadOptions } from '../../replica/reads/read-options.js'
import { versionNeededBy } from '../../replica/versions/version-gate.js'
import { firstIdOf, type ListedGroup, unknownGroup } from '../group-list.js'
import type { GroupCalls } from './group-calls.js'
import type { GroupRoute } from './group-route.js'

/** The versions of the program that makes the calls, as its state machine states them. */
export type ProgramVersions = Pick<StateMachine, 'machineVersion' | 'commandVersion'>

/** Every call has a deadline. */
type Limit = CallOptions & { readonly untilMs: number }

const tooLarge = (what: string, bytes: number, limit: number): BalsaError =>
  new BalsaError('TOO_LARGE', `a ${what} of ${bytes} bytes exceeds the limit of ${limit}`)

export class GroupClient {
  readonly #calls: GroupCalls
  readonly #name: string
  readonly #versions: ProgramVersions
  /** The first id of this client's group. Null until a recent list has shown one of that name. */
  #firstId: number | null = null

  constructor(calls: GroupCalls, name: string, versions: ProgramVersions) {
    this.#calls = calls
    this.#name = name
    this.#versions = versions
    if (calls.ports.isListRecent()) this.#bind(this.#listed())
  }

  async propose(command: Uint8Array, limit: Limit): Promise<Proposed<unknown>> {
    const { maxCommandBytes } = this.#calls.ports.calls
    if (!isBytes(command)) throw new BalsaError('INVALID', 'a command must be a Uint8Array')
    if (command.length > maxCommandBytes) throw tooLarge('command', command.length, maxCommandBytes)
    const options = { ...limit, machineVersion: this.#versionOf(command) }
    const listed = this.#listed()
    const refusal = listed && this.#calls.routeTo(listed).refusal(command.length)
    if (refusal) throw refusal
    const copy = copyOfCommand(command)
    return this.run(limit, (route) => route.propose(copy, options))
  }

  async read(query: unknown, options: ReadOptions & Limit): Promise<unknown> {
    const { consistency = 'linearizable' } = options
    if (!['linearizable', 'lease', 'stale'].includes(consistency))
      throw new BalsaError('INVALID', `consistency must be linearizable, lease or stale, not ${JSON.stringify(consistency)}`)
    // The member that serves the read knows whether it has leases.
    const refusal = requireReadOptions(options, true)
    if (refusal !== null) throw refusal
    const bytes = this.#calls.ports.calls.values.encode(query)
    if (bytes.length > MAX_CALL_BYTES) throw tooLarge('query', bytes.length, MAX_CALL_BYTES)
    return this.run(options, (route) => route.read(bytes, options))
  }

  async waitFor(condition: 'caught-up' | { readonly index: number }, limit: Limit): Promise<void> {
    const index = condition === 'caught-up' ? 0 : (condition as { readonly index: number } | null)?.index
    if (index === undefined || !Number.isSafeInteger(index) || index < 0)
      throw new BalsaError('INVALID', "waitFor takes 'caught-up', or { index } with a log index")
    return this.run(limit, (route) => route.untilApplied(index, limit))
  }

  /** The member that serves a command may run an older program, which would take any command for one that it knows. */
  #versionOf(command: Uint8Array): number | undefined {
    const { machineVersion } = this.#versions
    if (machineVersion !== undefined) return versionNeededBy(command, this.#versions, machineVersion)
    const own = this.#calls.ports.machineVersion()
    // A host that has no machine cannot know its version. The member then takes the command for one of its own.
    if (own === undefined || own === 1) return own
    throw new BalsaError('INVALID', `this host's state machines have machineVersion ${own}, but the client states none`, {
      hint: 'Pass machineVersion and commandVersion to host.client. Otherwise a member with an older program could accept a new command.',
    })
  }

  #bind(group: ListedGroup | undefined): void {
    if (group !== undefined) this.#firstId ??= firstIdOf(group)
  }

  /** Returns only this client's group, or one that has been restored in its place. */
  #listed(): ListedGroup | undefined {
    const group = this.#calls.ports.list.groups.get(this.#name)
    return group !== undefined && (this.#firstId === null || this.#firstId === firstIdOf(group)) ? group : undefined
  }

  /** The list on this host may lack recent changes, so only a list that has caught up can say that the group is gone. */
  async #find({ untilMs, signal }: Limit): Promise<ListedGroup> {
    const { ports } = this.#calls
    await ports.catchUp({ untilMs, ...(signal && { signal }) })
    const group = this.#listed()
    if (group !== undefined) return group
    if (!ports.list.groups.has(this.#name)) throw unknownGroup(this.#name)
    throw new BalsaError('GROUP_UNKNOWN', `the group ${JSON.stringify(this.#name)} was deleted, and another has its name`, {
      hint: 'Ask the host for a new client.',
    })
  }

  /** Makes a call on the group's current route, and repeats it on the next one if a restore has replaced the group. */
  async run<Value>(limit: Limit, call: (route: GroupRoute) => Promise<Value>): Promise<Value> {
    const { ports } = this.#calls
    // After a restart, the list may still show a group that was deleted while the host was down.
    if (this.#firstId === null && !ports.isListRecent()) await ports.tryToCatchUp(limit)
    for (;;) {
      const group = this.#listed() ?? (await this.#find(limit))
      const route = this.#calls.routeTo(group)
      this.#bind(group)
      try {
        return await call(route)
      } catch (error) {
        // A closed route refuses only the calls that have had no effect.
        if (!(error instanceof BalsaError && error.code === 'GROUP_UNKNOWN' && route.isClosed)) throw error
      }
    }
  }
}
