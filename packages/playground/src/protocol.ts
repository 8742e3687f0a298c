/** The messages between the page and its worker, and the data that the build embeds in the page. Times are virtual. */
import type { Role } from '@balsa/raft'
import type { Action, ClientName, MemberActionType } from './actions.js'
import type { SharedLink } from './link.js'

export type Command =
  | { readonly type: 'open'; readonly link: SharedLink }
  /** Both commands move the run to `toMs`, but `play` stops early when a stage ends or the checker finds a violation. */
  | { readonly type: 'seek' | 'play'; readonly toMs: number }
  | { readonly type: 'step' | 'back' | 'finishStage' | 'previousStage' | 'show' }
  | { readonly type: 'act'; readonly action: Action }

export interface Request {
  readonly command: Command
  /** Whether heartbeats count as steps and are listed as events. */
  readonly withHeartbeats: boolean
}

export interface Response {
  /** The frame to show, or null if no run is open. */
  readonly frame: Frame | null
  readonly problem: string | null
}

/** Everything that the page shows of one moment. */
export interface Frame {
  readonly link: SharedLink
  readonly nowMs: number
  readonly startMs: number
  /** The latest time that this run has reached, even if it was rewound since. */
  readonly reachedMs: number
  readonly members: readonly MemberView[]
  /** The log index at which every member's `log` array starts. */
  readonly firstIndex: number
  /** The members whose logs are corrupt, if too few others are healthy to be a majority. Otherwise empty. */
  readonly beyondRepair: readonly number[]
  readonly groups: readonly string[]
  readonly messages: readonly MessageView[]
  readonly calls: readonly CallView[]
  /** The latest events. */
  readonly events: readonly RunEvent[]
  readonly hasEarlierEvents: boolean
  readonly findings: readonly Finding[]
  readonly isHistoryUndecided: boolean
  readonly guide: GuideView
}

export type Fields = readonly (readonly [name: string, value: string])[]

export interface MemberView {
  readonly id: number
  readonly state: Role | 'learner' | 'joining' | 'notAdded' | 'removed' | 'starting' | 'repairing' | 'paused' | 'down'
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
  /** Whether the store wrote this entry for its own use, as for an epoch or a session. The Raft paper has no such entries. */
  readonly isBookkeeping?: boolean
}

export interface EntryView extends EntryLabel {
  readonly term: number
  readonly stage: 'written' | 'fsynced' | 'committed' | 'applied' | 'snapshotted'
}

export interface MessageContent {
  readonly name: string
  readonly kind: 'vote' | 'append' | 'snapshot' | 'heartbeat' | 'other'
  /** Whether a response accepts or rejects its request. Null if the message is itself a request. */
  readonly reply: 'yes' | 'no' | null
  readonly fields: Fields
}

export interface MessageView extends MessageContent {
  readonly id: number
  readonly from: number
  readonly to: number
  readonly sentMs: number
  readonly arrivalMs: number
  /** Whether a partition keeps the message from arriving. */
  readonly isLost: boolean
}

export interface CallView {
  readonly client: ClientName
  readonly text: string
  readonly outcome: 'pending' | 'ok' | 'refused' | 'unknown'
  readonly result: string
  readonly retries: number
  /** Explains the error code in `result`. */
  readonly reason?: string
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
  /** The index of the scenario's current stage. Stage 0 is the introduction. */
  readonly stage: number
  /** `waiting`: between two stages, until the next tick. `left`: the script was abandoned after a user action or a deviation. */
  readonly state: 'running' | 'waiting' | 'finished' | 'left'
}

export interface PageData {
  readonly worker: string
  /** For each mutant (a build that breaks a Raft rule): the text replacement that creates it from `worker`, and the patches to display. */
  readonly variants: Readonly<
    Record<
      string,
      { readonly start: number; readonly end: number; readonly text: string; readonly patches: readonly (readonly string[])[] }
    >
  >
  readonly files: Readonly<Record<string, string>>
  /** The first and last line (1-based) of each source reference, keyed by `file#name`. */
  readonly ranges: Readonly<Record<string, readonly [number, number]>>
}
