/** The calls of `Replica.open`'s replica that accept more than the portable replica's do, or that warn of a mistake. */
import type { CallOptions, MemberId, Replica, ReplicaEventType } from '@balsa/raft'
import { nearest } from '@balsa/raft/internal'
import type { ManagementOptions } from '../embedded/management-types.js'
import { aliased, withTimeout } from './aliases.js'
import type { NodeReplica } from './node-replica-type.js'
import type { SupervisedReplica } from './supervised-replica.js'

export const EVENTS: Record<ReplicaEventType, true> = {
  role: true,
  commit: true,
  snapshot: true,
  restored: true,
  membership: true,
  truncated: true,
  peer: true,
  automaticTransfer: true,
  fatal: true,
  overflow: true,
}

const READ_OPTIONS = ['consistency', 'maxStaleMs', 'timeoutMs', 'untilMs', 'signal']

/** Renames a management call's `timeoutMs` to `deadlineMs`. Throws INVALID. */
function withDeadline<Options extends ManagementOptions & Pick<CallOptions, 'timeoutMs'>>(options: Options): Options {
  if (!Object.hasOwn(options ?? {}, 'timeoutMs')) return options
  const { timeoutMs, ...rest } = options
  return aliased(rest as Options, 'deadlineMs', 'timeoutMs', timeoutMs, 'INVALID')
}

/** Calls `run` with `deadlineMs` renamed to `timeoutMs`. It is not async, which would cost every call a promise. */
function timed<Options extends CallOptions, Value>(options: Options, run: (options: Options) => Promise<Value>): Promise<Value> {
  return Object.hasOwn(options ?? {}, 'deadlineMs') ? new Promise((resolve) => resolve(run(withTimeout(options, 'Replica')))) : run(options)
}

/** Warns once of each unknown name. Refusing it would break the programs that have always passed it. */
class UnknownNames {
  readonly #warn: (text: string) => void
  readonly #warned = new Set<string>()

  constructor(warn: (text: string) => void) {
    this.#warn = warn
  }

  check(what: string, name: string, known: readonly string[]): boolean {
    if (known.includes(name)) return true
    const key = `${what} ${name}`
    if (this.#warned.has(key)) return false
    this.#warned.add(key)
    const meant = nearest(name, known)
    this.#warn(`${key} is unknown and has no effect: use ${meant ?? `one of ${known.join(', ')}`}`)
    return false
  }

  /** Returns the options without the unknown ones. */
  filter<Options>(call: string, options: Options, known: readonly string[]): Options {
    if (typeof options !== 'object' || options === null || Object.keys(options).every((name) => known.includes(name))) return options
    return Object.fromEntries(Object.entries(options).filter(([name]) => this.check(`${call}: the option`, name, known))) as Options
  }
}

export function applicationCalls(member: SupervisedReplica): Partial<NodeReplica> {
  const { membership } = member
  // Copy the replica's own calls, because the returned ones replace them.
  const inner: Replica = Object.assign({}, member.replica)
  const unknown = new UnknownNames(member.warn)
  // Any other read refuses an unknown option.
  const readable: <Options extends { readonly consistency?: string }>(call: Options) => Options = (call) =>
    call?.consistency === 'stale' ? unknown.filter('read', call, READ_OPTIONS) : call
  return {
    propose: (command, call = {}) => timed(call, (options) => inner.propose(command, options)),
    read: (query, call = {}) => timed(call, (options) => inner.read(query, readable(options))),
    readWithAge: (query, call = {}) => timed(call, (options) => inner.readWithAge(query, readable(options))),
    readIndex: (call = {}) => timed(call, (options) => inner.readIndex(options)),
    waitFor: (condition, call = {}) => timed(call, (options) => inner.waitFor(condition, options)),
    changeMembership: (changes, call = {}) => timed(call, (options) => inner.changeMembership(changes, options)),
    callPeer: (to, method, request, call = {}) => timed(call, (options) => inner.callPeer(to, method, request, options)),
    members: async (call = {}) => membership.members(withDeadline(call)),
    addMember: async (name, address, call = {}) => membership.addMember(name, address, withDeadline(call)),
    promoteMember: async (name, call = {}) => membership.promoteMember(name, withDeadline(call)),
    removeMember: async (name, call = {}) => membership.removeMember(name, withDeadline(call)),
    replaceMember: async (name, call = {}) => membership.replaceMember(name, withDeadline(call)),
    backup: async (path, call = {}) => member.backup(path, withDeadline(call)),
    transferLeadership: async (target?: MemberId | string | null, call = {}) => {
      if (typeof target !== 'string') return timed(call, (options) => inner.transferLeadership(target, options))
      await membership.transferLeadership(target, withDeadline(call))
      const { members } = member.replica.status().configuration
      return (members.find(({ name }) => name === target)?.id ?? member.replica.leaderId) as MemberId
    },
    on: (type, listener) => {
      unknown.check('on: the event', String(type), Object.keys(EVENTS))
      return inner.on(type, listener)
    },
    events: (options) => inner.events(unknown.filter('events', options, ['signal', 'capacity'])),
    close: (options) => inner.close(unknown.filter('close', options, ['timeoutMs', 'transferLeadership'])),
  }
}
