/**
 * Decides what one instance of a schedule does next. There is no leader: each instance publishes its clock when it finds a tick due, and
 * any instance enqueues the tick once a majority of the live clocks has reached it. One fast clock therefore cannot fire a tick early.
 *
 * A dead instance keeps its key until its lease ends. So the store's clock votes for instances that stay silent (see `confirmedMs`).
 */
import { invariant } from '@balsa/util/internal'
import type { ScheduleState } from './layout.js'
import type { CronOptions } from './types.js'

/** The value of an instance's key: its schedule, and the wall-clock time that it last published. */
export interface Reading {
  readonly pattern: string
  readonly timeZone: string
  readonly clockMs: number
}

export interface Instance extends Reading {
  readonly createRevision: number
  readonly modRevision: number
}

export interface TickInput {
  readonly state: ScheduleState | null
  readonly stateRevision: number
  readonly instances: readonly Instance[]
  readonly self: Instance
  readonly wallMs: number
  /** A reading of this instance's clock that the store's clock has confirmed since this instance last published, or null. */
  readonly confirmedMs: number | null
  /** A time on which the same instances have agreed for another schedule, or null. */
  readonly sharedMs: number | null
  readonly missed: NonNullable<CronOptions['missed']>
  /** Returns the first tick after a time. */
  next(rule: Pick<Reading, 'pattern' | 'timeZone'>, afterMs: number): number
  /** Whether a pattern repeats its ticks when the clock is set back. */
  followsClock(rule: Pick<Reading, 'pattern' | 'timeZone'>): boolean
}

export type TickStep =
  | { readonly type: 'publish' }
  | { readonly type: 'advance'; readonly state: ScheduleState; readonly ticks: readonly number[] }
  | { readonly type: 'sleep'; readonly untilMs: number }
  /** This instance has published its clock, and waits for the others. */
  | { readonly type: 'poll' }

const DAY_MS = 86_400_000
/** Missed ticks older than this are dropped. If no process runs a schedule, its stored state expires this long after its next tick. */
export const MEMORY_MS: number = 30 * DAY_MS
/** With `missed: 'skip'`, a tick that is overdue by more than this is dropped. */
export const LATE_MS = 60_000
const MAX_TICKS_AT_ONCE = 8
const TOLERANCE_MS = 1000
const AGREEMENT_MS = 5000
/** A schedule waits in silence for a clock that was set back by up to this much, so that skew between instances repeats no tick. */
const SET_BACK_MS = 60_000

/** The latest time that a majority of `count` clocks has reached. */
const agreedMs = (instances: readonly Instance[], count: number): number =>
  instances.map(({ clockMs }) => clockMs).sort((a, b) => b - a)[count >> 1] ?? -Infinity

/** What the instances' clocks say. */
interface Clocks {
  /** The instances, with this one's current time, and the store's for those that are silent. */
  readonly instances: readonly Instance[]
  /** The latest time on which the instances agree. */
  readonly reachedMs: number
}

/** Why the stored schedule may be wrong. */
interface Doubt {
  /** In a rolling deploy, the pattern of the instance that started last applies to all. */
  readonly newest: Instance
  readonly isChanged: boolean
  /** The schedule is in the future of a clock that reads less than this. */
  readonly aheadMs: number
  /** Only the clocks that were published at this revision or later can resolve the doubt. */
  readonly freshRevision: number
}

export function nextStep(input: TickInput): TickStep {
  const { state, wallMs } = input
  const nextMs = state?.nextMs ?? Infinity
  const clocks = clocksOf(input)
  const doubt = doubtOf(input, clocks)
  if (mustPublish(input, clocks, doubt)) return { type: 'publish' }
  if (state !== null && nextMs <= clocks.reachedMs) return enqueueDue(input, state, clocks.reachedMs)
  const correction = doubt && correctionOf(input, clocks, doubt)
  if (correction !== null) return correction
  return doubt?.isChanged === true || nextMs <= wallMs ? { type: 'poll' } : { type: 'sleep', untilMs: nextMs }
}

function clocksOf(input: TickInput): Clocks {
  const { self, wallMs, confirmedMs } = input
  const instances = input.instances.map((instance) => {
    if (instance === self) return { ...self, clockMs: wallMs }
    const isSilent = confirmedMs !== null && instance.modRevision < self.modRevision
    return isSilent ? { ...instance, clockMs: confirmedMs, modRevision: self.modRevision } : instance
  })
  return { instances, reachedMs: Math.max(agreedMs(instances, instances.length), input.sharedMs ?? -Infinity) }
}

function doubtOf(input: TickInput, { instances }: Clocks): Doubt | null {
  const { state, stateRevision, wallMs } = input
  const newest = instances.reduce((a, b) => (a.createRevision > b.createRevision ? a : b))
  const isChanged = state === null || state.pattern !== newest.pattern || state.timeZone !== newest.timeZone
  const aheadMs = state === null ? -Infinity : state.fromMs - maxLeadMs(input, state, newest)
  const isAhead = wallMs < aheadMs || instances.some(({ modRevision, clockMs }) => modRevision > stateRevision && clockMs < aheadMs)
  return isChanged || isAhead ? { newest, isChanged, aheadMs, freshRevision: Math.max(newest.createRevision, stateRevision) } : null
}

/**
 * How far a fast clock may have moved the schedule into the future before it is rewound. A rewind repeats ticks, which a pattern with a
 * fixed time of day must not do unless it would otherwise stall for over a day.
 */
function maxLeadMs(input: TickInput, { lastMs }: ScheduleState, newest: Instance): number {
  if (lastMs === null) return TOLERANCE_MS
  return input.followsClock(newest) ? SET_BACK_MS : DAY_MS
}

/** How far this instance's clock is behind ticks that have been enqueued, or 0 if that is too little to report. */
export function clockBehindMs({ state, wallMs }: TickInput): number {
  const behindMs = state === null || state.lastMs === null ? 0 : state.fromMs - wallMs
  return behindMs > SET_BACK_MS ? behindMs : 0
}

/** Throws INVARIANT unless a step's ticks increase, and neither the stored state nor the new one lets them be enqueued again. */
export function checkTicks(stored: ScheduleState | null, { state, ticks }: Extract<TickStep, { readonly type: 'advance' }>): void {
  let previousMs = stored?.fromMs ?? Infinity
  for (const tickMs of ticks) {
    invariant(tickMs > previousMs, 'the ticks of a schedule increase')
    invariant(tickMs <= state.fromMs, 'a schedule records each tick that it enqueues')
    previousMs = tickMs
  }
  invariant(state.nextMs === null || state.nextMs > state.fromMs, 'the next tick of a schedule has not been enqueued')
}

/** Whether the other instances need this one's current time. */
function mustPublish({ state, self, wallMs }: TickInput, { instances, reachedMs }: Clocks, doubt: Doubt | null): boolean {
  const nextMs = state?.nextMs ?? Infinity
  const votes = nextMs <= wallMs && self.clockMs < nextMs && reachedMs < nextMs
  // Contradict an instance that finds the tick due too early. Otherwise it would take this one for dead.
  const objects =
    wallMs < nextMs - TOLERANCE_MS && instances.some(({ modRevision, clockMs }) => modRevision > self.modRevision && clockMs >= nextMs)
  const wasSetBack = self.clockMs > wallMs + TOLERANCE_MS
  return votes || objects || wasSetBack || (doubt !== null && self.modRevision < doubt.freshRevision)
}

function enqueueDue(input: TickInput, state: ScheduleState, reachedMs: number): TickStep {
  const ticks = dueTicks(input, state, reachedMs)
  const isLate = input.missed === 'skip' && reachedMs - (ticks[0] ?? 0) > LATE_MS
  return advance(input, state, reachedMs, ticks.at(-1) ?? reachedMs, isLate ? [] : ticks)
}

/** Returns the step that rewinds the schedule or changes its pattern, or null if the clocks do not call for one yet. */
function correctionOf(input: TickInput, { instances }: Clocks, { newest, isChanged, aheadMs, freshRevision }: Doubt): TickStep | null {
  const { state } = input
  const fresh = instances.filter(({ modRevision }) => modRevision >= freshRevision)
  const freshMs = agreedMs(fresh, instances.length)
  // Change the schedule only once all instances have published their clocks, or a majority agrees: a missing clock could be decisive.
  const agreeing = fresh.filter(({ clockMs }) => Math.abs(clockMs - freshMs) <= AGREEMENT_MS).length
  if (fresh.length < instances.length && 2 * agreeing <= instances.length) return null
  const referenceMs = state?.lastMs === null ? freshMs : Math.max(...instances.map(({ clockMs }) => clockMs))
  if (referenceMs < aheadMs) return advance(input, newest, freshMs, freshMs, [])
  return isChanged ? advance(input, newest, freshMs, Math.max(freshMs, state?.fromMs ?? 0), []) : null
}

function advance(
  input: TickInput,
  rule: Pick<Reading, 'pattern' | 'timeZone'>,
  clockMs: number,
  fromMs: number,
  ticks: readonly number[],
): TickStep {
  const { state, instances } = input
  const { pattern, timeZone } = rule
  const after = input.next(rule, fromMs)
  const last = { lastMs: ticks.at(-1) ?? state?.lastMs ?? null, lastJob: state?.lastJob ?? null, started: state?.started }
  return {
    type: 'advance',
    ticks,
    state: { pattern, timeZone, fromMs, nextMs: after === Infinity ? null : after, ...last, instances: instances.length, clockMs },
  }
}

function dueTicks(input: TickInput, state: ScheduleState, untilMs: number): number[] {
  const ticksAfter = (fromMs: number, limit: number): number[] => {
    const ticks: number[] = []
    for (let tick = input.next(state, fromMs); tick <= untilMs && ticks.length < limit; tick = input.next(state, tick)) ticks.push(tick)
    return ticks
  }
  if (input.missed === 'all') return ticksAfter(Math.max(state.fromMs, untilMs - MEMORY_MS), MAX_TICKS_AT_ONCE)
  // Find the latest due tick by searching backwards in growing spans, to avoid iterating over every tick of a long outage.
  for (let spanMs = 1000; ; spanMs *= 4) {
    const fromMs = Math.max(state.fromMs, untilMs - spanMs)
    const ticks = ticksAfter(fromMs, Infinity)
    if (ticks.length > 0 || fromMs === state.fromMs) return ticks.slice(-1)
  }
}
