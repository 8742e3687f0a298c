import type { AppliedCommand, Message, Role } from '@balsa/raft'
import type { Effects, Input, RaftCore } from '@balsa/raft/internal'
import type { Life, SimMember } from './sim-member.js'

/** A core's state before a step. */
export interface Before {
  role: Role
  term: number
  commitIndex: number
  lastIndex: number
}

/**
 * Observes the world, and throws a Violation if an invariant fails. Each hook runs synchronously within the event that it reports, and
 * never for an incarnation that has ended.
 */
export interface Observer {
  readonly name: string
  /** A member has recovered its state and created its core. */
  started?(life: Life, core: RaftCore): void
  /** The core has processed an input other than a message. */
  stepped?(life: Life, core: RaftCore, input: Exclude<Input, { type: 'message' }>): void
  /** The core has processed a message. */
  heard?(life: Life, core: RaftCore, message: Message, before: Before): void
  /** An input has changed the core's role, term, leader, log bounds, commit index, applied index or snapshot. Most inputs change none. */
  moved?(life: Life, core: RaftCore, input: Input, before: Before): void
  /** The core is about to send these messages. Called before `effects`. */
  sends?(life: Life, core: RaftCore, messages: readonly Message[]): void
  /** The member is handing an encoded message of any type to the network. */
  transmits?(member: SimMember, to: number, bytes: Uint8Array): void
  /** The core's other effects are about to run. Not called if there are only messages. */
  effects?(life: Life, core: RaftCore, effects: Effects): void
  /** The state machine has applied a command, and its state is now `fingerprint`. */
  applied?(life: Life, command: AppliedCommand, fingerprint: string, answer: unknown): void
  /** The state machine was replaced by a snapshot (or by the empty state). */
  restored?(life: Life, fingerprint: string): void
  /** A local snapshot has begun. A null fingerprint means that it only refers to the durable state, which must include `index`. */
  snapshotBegun?(life: Life, index: number, fingerprint: string | null): void
  /** The current state is about to be sent to a peer. `index` is 0 if the state's index is unknown. */
  stateShared?(life: Life, index: number, fingerprint: string): void
  /** An fsync of a file or directory has completed on this member. */
  synced?(member: SimMember): void
  /** The member has crashed or stopped, and may have lost unsynced data. */
  crashed?(member: SimMember): void
  /** Called periodically. */
  surveyed?(members: readonly SimMember[]): void
}

type Hook = Exclude<keyof Observer, 'name'>

/**
 * The listeners of each hook, so that an unused hook costs nothing. They are bound in advance, because looking up each observer's method
 * would cost more than most hooks do.
 */
export type Observers = { readonly [H in Hook]: readonly Required<Observer>[H][] }

export function observersOf(all: readonly Observer[]): Observers {
  const of = <H extends Hook>(hook: H): readonly Required<Observer>[H][] =>
    all.flatMap((observer) => {
      const listener = observer[hook]
      return listener === undefined ? [] : [listener.bind(observer) as Required<Observer>[H]]
    })
  return {
    started: of('started'),
    stepped: of('stepped'),
    heard: of('heard'),
    moved: of('moved'),
    sends: of('sends'),
    transmits: of('transmits'),
    effects: of('effects'),
    applied: of('applied'),
    restored: of('restored'),
    snapshotBegun: of('snapshotBegun'),
    stateShared: of('stateShared'),
    synced: of('synced'),
    crashed: of('crashed'),
    surveyed: of('surveyed'),
  }
}
