/** What the list of groups records of one group. */
import type { ErrorCode } from '@balsa/util/internal'
import type { MemberId } from '../base/types.js'

export interface HostedMember {
  readonly id: MemberId
  readonly host: string
  /** The incarnation of the member's directory, or 0 until its host has made one. The member runs only once this is recorded. */
  readonly incarnation: number
}

/** The members that hold one vote in turn. There are several only during a move, and the last is to replace the others. */
export type Succession = readonly HostedMember[]

export interface ListedGroup {
  readonly id: number
  readonly name: string
  /** In the order in which they are preferred as leaders. */
  readonly votes: readonly Succession[]
  /** The members that start with the initial configuration. A restored group has none: only the member with the state may lead at first. */
  readonly founders: readonly HostedMember[]
  /** If a restore has replaced a group: the id that the first group of that line had. */
  readonly firstId?: number
  /** The latest failure of a move to each host. */
  readonly failures?: readonly MoveFailure[]
  /** The members that a resize adds, until they vote. They are in `votes`, and cannot be moved. */
  readonly joining?: readonly MemberId[]
  /** The members that a resize removes, until the group has banned them. They are in `votes`, and cannot be moved. */
  readonly leaving?: readonly MemberId[]
}

/** Why the target of a move has stopped. */
export interface MoveFailure {
  readonly id: MemberId
  readonly host: string
  readonly code: ErrorCode
  readonly message: string
}
