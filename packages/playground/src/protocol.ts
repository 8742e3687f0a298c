/** The messages between the page and its worker, and the data that the build embeds in the page. Times are virtual. */
import type { Role } from '@balsa/raft'
import type { Action, ClientName, MemberActionType } from './actions.js'
import type { Link } from './link.js'

export type Command =
  | { readonly type: 'open'; readonly link: Link }
  /** `play` stops early at the end of a stage or at a new finding. */
  | { readonly type: 'seek' | 'play'; readonly toMs: number }
  | { readonly type: 'step' | 'back' | 'finishStage' | 'previousStage' | 'show' }
  | { readonly type: 'act'; readonly action: Action }

export interface Request {
  readonly command: Command
  /** Heartbeats count as steps and are listed as events. */
  readonly withHeartbeats: boolean
}

export interface Response {
  /** Null if no run is open. */
  readonly frame: Frame | null
  readonly problem: string | null
}

/** Everything that the page shows of one moment. */
export interface Frame {
  readonly link: Link
  readonly startMs: number
  /** The latest time that this run has reached. */
  readonly reachedMs: number
  readonly members: readonly MemberView[]
  /** The index of the first element of every member's `log`. */
  readonly firstIndex: number
  readonly groups: readonly string[]
  readonly messages: readonly MessageView[]
  readonly calls: readonly CallView[]
  readonly events: readonly RunEvent[]
  readonly findings: readonly Finding[]
  readonly isHistoryUndecided: boolean
  readonly guide: GuideView
}

export type Fields = readonly (readonly [name: string, value: string])[]

export interface MemberView {
  readonly id: number
  readonly state: Role | 'learner' | 'joining' | 'removed' | 'starting' | 'paused' | 'down'
  readonly term: number
  readonly votedFor: number | null
  /** When the election timer fires; null if none runs. */
  readonly timeoutAtMs: number | null
  readonly log: readonly (EntryView | null)[]
  readonly keys: Fields
  readonly details: Fields
  readonly actions: readonly MemberActionType[]
}

export interface EntryLabel {
  readonly short: string
  readonly long: string
  /** An entry that the store writes for itself, such as an epoch or a session. The Raft paper's figures have none. */
  readonly isBookkeeping?: boolean
}

export interface EntryView extends EntryLabel {
  readonly term: number
  readonly stage: 'written' | 'fsynced' | 'committed' | 'applied' | 'snapshotted'
}

export interface MessageContent {
  readonly name: string
  readonly kind: 'vote' | 'append' | 'snapshot' | 'heartbeat' | 'other'
  /** Null for a request. */
  readonly reply: 'yes' | 'no' | null
  readonly fields: Fields
}

export interface MessageView extends MessageContent {
  readonly id: number
  readonly from: number
  readonly to: number
  readonly sentMs: number
  readonly arrivalMs: number
  /** A partition keeps it from arriving. */
  readonly isLost: boolean
}

export interface CallView {
  readonly client: ClientName
  readonly text: string
  readonly outcome: 'pending' | 'ok' | 'refused' | 'unknown'
  readonly result: string
}

export interface RunEvent {
  readonly atMs: number
  readonly text: string
  readonly level: 'heartbeat' | 'detail' | 'major' | 'violation'
}

export interface Finding {
  readonly atMs: number
  readonly check: string
  readonly text: string
}

export interface GuideView {
  /** 0 is the introduction. */
  readonly stage: number
  /** `waiting`: the stage has ended in this very millisecond. `left`: the user has acted, or the run took another course. */
  readonly state: 'running' | 'waiting' | 'finished' | 'left'
}

export interface PageData {
  readonly worker: string
  /** By mutant: the edit that turns `worker` into the mutant's build, and the mutant's patches. */
  readonly variants: Readonly<
    Record<
      string,
      { readonly start: number; readonly end: number; readonly text: string; readonly patches: readonly (readonly string[])[] }
    >
  >
  readonly files: Readonly<Record<string, string>>
  /** By `file#name`: the first and last line, from 1. */
  readonly ranges: Readonly<Record<string, readonly [number, number]>>
}
