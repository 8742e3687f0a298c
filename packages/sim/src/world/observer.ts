import type { AppliedCommand, Effects, Input, Message, RaftCore, Role } from '@balsa/raft'
import type { Life, SimMember } from './sim-member.js'

/** How a core stood before a step. */
export interface Before {
  role: Role
  term: number
  commitIndex: number
  lastIndex: number
}

/**
 * Watches the world and throws a Violation when something happened that never may. Each hook runs at once, inside of the event that it
 * tells of. Lives that are over are never told of.
 */
export interface Observer {
  readonly name: string
  /** A member has recovered and runs. */
  started?(life: Life, core: RaftCore): void
  /** The core took one input that is no message. */
  stepped?(life: Life, core: RaftCore, input: Exclude<Input, { type: 'message' }>): void
  /** The core took a message. */
  heard?(life: Life, core: RaftCore, message: Message, before: Before): void
  /**
   * One input, message or not, has moved the core: role, term, leader, the ends of its log, what is committed, applied or in a snapshot.
   * Most move nothing.
   */
  moved?(life: Life, core: RaftCore, input: Input, before: Before): void
  /** Messages of the core, before they leave; called before `effects`. */
  sends?(life: Life, core: RaftCore, messages: readonly Message[]): void
  /** Any encoded message, as the member hands it to the network. */
  transmits?(member: SimMember, to: number, bytes: Uint8Array): void
  /** What else the core wants done, before it is done; not called for messages alone. */
  effects?(life: Life, core: RaftCore, effects: Effects): void
  /** A command went into the state machine, which is at `fingerprint` now. */
  applied?(life: Life, command: AppliedCommand, fingerprint: string, answer: unknown): void
  /** The state machine was replaced by a snapshot (or by the empty state). */
  restored?(life: Life, fingerprint: string): void
  /** A local snapshot is begun; without a fingerprint it only refers to the state on the disk, which holds `index` or more. */
  snapshotBegun?(life: Life, index: number, fingerprint: string | null): void
  /** The state of this moment is going to be sent to another member as it is. `index` 0: as in SnapshotReplay. */
  stateShared?(life: Life, index: number, fingerprint: string): void
  /** Bytes or names of this member became durable. */
  synced?(member: SimMember): void
  /** The member lost its memory, and perhaps what was not synced. */
  crashed?(member: SimMember): void
  /** Called every now and then. */
  surveyed?(members: readonly SimMember[]): void
}

type Hook = Exclude<keyof Observer, 'name'>

/**
 * What listens to each hook, so that a hook nobody listens to costs nothing. Functions: to look for the method of every observer costs more
 * than most do.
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
