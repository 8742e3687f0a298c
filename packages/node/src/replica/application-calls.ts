/** The calls of `Replica.open`'s replica that accept more than the portable replica's do, or that check more. */
import {
  BalsaError,
  type CallOptions,
  type CloseOptions,
  type EventStreamOptions,
  type MemberId,
  type ReadOptions,
  type Replica,
  type ReplicaEventType,
} from '@balsa/raft'
import { checkOptions, nearest, type OptionKinds, optionsRefusal } from '@balsa/util/internal'
import type { ManagementOptions } from '../embedded/management-types.js'
import { unknownMember } from '../embedded/membership-requests.js'
import { aliased, withTimeout } from './aliases.js'
import type { NodeReplica } from './node-replica-type.js'
import type { SupervisedReplica } from './supervised-replica.js'

export const EVENTS: Record<ReplicaEventType, true> = {
  role: true,
  commit: true,
  applied: true,
  divergence: true,
  snapshot: true,
  restored: true,
  membership: true,
  truncated: true,
  peer: true,
  automaticTransfer: true,
  fatal: true,
  overflow: true,
}

const READ_OPTIONS: OptionKinds<ReadOptions> = {
  consistency: 'string',
  maxStaleMs: 'number',
  timeoutMs: 'number',
  untilMs: 'number',
  signal: 'signal',
}
const EVENT_OPTIONS: OptionKinds<EventStreamOptions> = { signal: 'signal', capacity: 'number' }
const CLOSE_OPTIONS: OptionKinds<CloseOptions> = { timeoutMs: 'number', transferLeadership: 'boolean' }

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

/** The replica itself checks the options of every other read. */
function refuseStale(options: ReadOptions): Promise<never> | null {
  const refusal = options?.consistency === 'stale' ? optionsRefusal('read', options, READ_OPTIONS) : null
  return refusal && Promise.reject(refusal)
}

function requireEvent(type: string): void {
  if (Object.hasOwn(EVENTS, type)) return
  const known = Object.keys(EVENTS)
  const meant = nearest(type, known)
  const guess = meant === null ? '' : `: did you mean ${meant}?`
  throw new BalsaError('INVALID', `on: unknown event ${type.slice(0, 100)}${guess}`, { hint: `The events are ${known.join(', ')}.` })
}

export function applicationCalls(member: SupervisedReplica): Partial<NodeReplica> {
  const { membership } = member
  // Copy the replica's own calls, because the returned ones replace them.
  const inner: Replica = Object.assign({}, member.replica)
  const findId = (name: string): MemberId | undefined =>
    // A replacement is listed after the member whose name it takes.
    member.replica.status().configuration.members.findLast((each) => each.name === name)?.id
  const idOf = (name: string): MemberId => {
    const id = findId(name)
    if (id === undefined) throw unknownMember(name, member.replica.status().configuration.members)
    return id
  }
  return {
    idOf,
    propose: (command, call = {}) => timed(call, (options) => inner.propose(command, options)),
    read: (query, call = {}) => timed(call, (options) => refuseStale(options) ?? inner.read(query, options)),
    readWithAge: (query, call = {}) => timed(call, (options) => refuseStale(options) ?? inner.readWithAge(query, options)),
    readIndex: (call = {}) => timed(call, (options) => inner.readIndex(options)),
    waitFor: (condition, call = {}) => timed(call, (options) => inner.waitFor(condition, options)),
    changeMembership: (changes, call = {}) => timed(call, (options) => inner.changeMembership(changes, options)),
    callPeer: async (to, method, request, call = {}) =>
      timed(call, (options) => inner.callPeer(typeof to === 'string' ? idOf(to) : to, method, request, options)),
    members: async (call = {}) => membership.members(withDeadline(call)),
    addMember: async (name, address, call = {}) => membership.addMember(name, address, withDeadline(call)),
    promoteMember: async (name, call = {}) => membership.promoteMember(name, withDeadline(call)),
    removeMember: async (name, call = {}) => membership.removeMember(name, withDeadline(call)),
    replaceMember: async (name, call = {}) => membership.replaceMember(name, withDeadline(call)),
    backup: async (path, call = {}) => member.backup(path, withDeadline(call)),
    transferLeadership: async (target?: MemberId | string | null, call = {}) => {
      if (typeof target !== 'string') return timed(call, (options) => inner.transferLeadership(target, options))
      await membership.transferLeadership(target, withDeadline(call))
      return (findId(target) ?? member.replica.leaderId) as MemberId
    },
    on: (type, listener) => {
      requireEvent(String(type))
      return inner.on(type, listener)
    },
    events: (options) => {
      checkOptions('events', options ?? {}, EVENT_OPTIONS)
      return inner.events(options)
    },
    close: async (options) => {
      // As a callback, `close` may get null or a signal's name.
      if (typeof options === 'object' && options !== null) checkOptions('close', options, CLOSE_OPTIONS)
      await inner.close(options)
    },
  }
}
