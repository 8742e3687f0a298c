/**
 * Keeps leadership from going again and again to a member that cannot take or hold it, such as one in a crash loop. A member has a
 * setback when it loses leadership, or when a handover to it fails. Every member keeps this record, because any may lead next.
 */
import type { MemberId, Term } from '../base/types.js'
import { TIMEOUTS } from './timers.js'

export const DEFAULT_COOL_DOWN_MS = 30_000

/** What a handover would mend: a leader that cannot commit, a member that is left out, or only slowness, unfitness or priority. */
export const URGENCY = { outage: 0, memberLeftOut: 1, preference: 2 } as const
export type Urgency = keyof typeof URGENCY

export class HandoverBackoff {
  coolDownMs: number = DEFAULT_COOL_DOWN_MS
  readonly #pauseMs: number
  /** Each member's last setback, and whether it closely followed another. */
  readonly #setbacks = new Map<MemberId, { atMs: number; readonly isRepeated: boolean }>()
  #leader: { readonly id: MemberId; readonly term: Term; readonly sinceMs: number } | null = null

  constructor(electionTimeoutMs: number) {
    this.#pauseMs = TIMEOUTS.handoverPause * electionTimeoutMs
  }

  /** Called when this member learns who leads a term. */
  elected(id: MemberId, term: Term, nowMs: number): void {
    const previous = this.#leader
    if (previous?.term === term) return
    this.#leader = { id, term, sinceMs: nowMs }
    if (previous === null) return
    // A member that has led for a whole cool-down has made up for its earlier setbacks.
    if (nowMs - previous.sinceMs >= this.coolDownMs) this.#setbacks.delete(previous.id)
    this.failed(previous.id, nowMs)
  }

  failed(id: MemberId, nowMs: number): void {
    const lastMs = this.#setbacks.get(id)?.atMs ?? -Infinity
    this.#setbacks.set(id, { atMs: nowMs, isRepeated: nowMs - lastMs < 2 * this.coolDownMs })
  }

  /** Called while a peer is silent. After repeated setbacks, it must respond for a whole cool-down. */
  silent(id: MemberId, nowMs: number): void {
    const setback = this.#setbacks.get(id)
    if (setback?.isRepeated === true && nowMs - setback.atMs < this.coolDownMs) setback.atMs = nowMs
  }

  /** The pause after a setback has three steps: none, short, and the cool-down. A repeated setback, or less urgency, is one step up. */
  permits(id: MemberId, urgency: Urgency, nowMs: number): boolean {
    const { atMs, isRepeated } = this.#setbacks.get(id) ?? { atMs: -Infinity, isRepeated: false }
    const pauseMs = [0, this.#pauseMs][URGENCY[urgency] + Number(isRepeated)] ?? this.coolDownMs
    // A new leader is often slow at first, while its clients reconnect and retry.
    const sinceMs = urgency === 'preference' ? Math.max(atMs, this.#leader?.sinceMs ?? nowMs) : atMs
    return nowMs - sinceMs >= pauseMs
  }
}
