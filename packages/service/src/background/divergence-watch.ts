/**
 * Members with equal logs must have equal states. Each member periodically compares hash checkpoints with the others, so that
 * a bug or corruption is found before a leader change spreads it.
 */
import type { AdminAnswer, HashMark } from '@balsa/kv'
import { BalsaError, type Clock, formatId, type MemberId, type Random, type Timer } from '@balsa/raft'
import type { Logger } from '../ports/logger.js'

export interface OtherMember {
  readonly id: MemberId
  readonly name: string
}

export interface DivergenceWatchOptions {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Pick<Logger, 'error' | 'warn' | 'info'>
  /** The mean interval between comparisons. */
  readonly everyMs: number
  /** The other members that hold data. */
  readonly others: () => readonly OtherMember[]
  /** This member's hash checkpoints. */
  readonly marks: () => readonly HashMark[]
  /** Fetches the hashes of another member. Rejects if it does not respond in time. */
  readonly ask: (id: MemberId) => Promise<AdminAnswer>
  /** Called after each comparison with the reason why this member should not lead, or null. */
  readonly onVerdict: (reason: string | null) => void
}

/** Which one is most likely wrong: the majority of the members decides, when there is one. */
export type Suspect = 'this' | 'other' | 'unknown'

export interface Divergence {
  readonly suspect: Suspect
  /** Members whose state differs from this one's. */
  readonly members: readonly MemberId[]
  /** For people; one line. */
  readonly text: string
}

/** A lasting divergence is logged again at this interval. */
const REPEAT_MS = 10 * 60_000

interface Difference {
  readonly name: string
  readonly index: number
  /** Where it was first seen to differ. */
  readonly sinceIndex: number
  readonly ours: string
  readonly theirs: string
  loggedAtMs: number
}

const ADVICE: Readonly<Record<Suspect, string>> = {
  this: 'this member is most likely the one that diverged',
  other: 'most members agree with this one',
  unknown: 'there is no majority to tell which is wrong',
}

export class DivergenceWatch {
  readonly #options: DivergenceWatchOptions
  readonly #differing = new Map<MemberId, Difference>()
  /** The index at which each member last agreed. */
  readonly #agreeing = new Map<MemberId, number>()
  #timer: Timer | null = null
  #stopped = false

  constructor(options: DivergenceWatchOptions) {
    this.#options = options
    this.#schedule()
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  /** Null while nobody is known to differ. */
  get current(): Divergence | null {
    if (this.#differing.size === 0) return null
    const suspect = this.#suspect
    const whom = [...this.#differing.values()].map(({ name, index }) => `${name} at index ${index}`).join(', ')
    return { suspect, members: [...this.#differing.keys()], text: `the state differs from that of ${whom}: ${ADVICE[suspect]}` }
  }

  get #suspect(): Suspect {
    // Agreement from before the divergence says nothing about which member is wrong.
    const sinceIndex = Math.min(...[...this.#differing.values()].map((difference) => difference.sinceIndex))
    const withUs = 1 + [...this.#agreeing.values()].filter((index) => index >= sinceIndex).length
    const against = this.#differing.size
    if (against === withUs) return 'unknown'
    return against > withUs ? 'this' : 'other'
  }

  /** Members that were started together must not all ask at the same moment. */
  #schedule(): void {
    const { clock, random, everyMs } = this.#options
    if (this.#stopped) return
    this.#timer = clock.setTimer(everyMs * (0.5 + random.next()), () => void this.check().then(() => this.#schedule()))
  }

  /** Compares once with every member. One that does not respond keeps its previous verdict. */
  async check(): Promise<void> {
    const others = this.#options.others()
    for (const id of [...this.#differing.keys(), ...this.#agreeing.keys()]) if (!others.some((other) => other.id === id)) this.#forget(id)
    for (const other of others) {
      if (this.#stopped) return
      const theirs = await this.#marksOf(other)
      if (theirs !== null && !this.#stopped) this.#compare(other, theirs)
    }
    this.#log()
    const { current } = this
    this.#options.onVerdict(current?.suspect === 'this' ? current.text : null)
  }

  async #marksOf(other: OtherMember): Promise<readonly HashMark[] | null> {
    try {
      const answer = await this.#options.ask(other.id)
      // A 0.1.0 member is called at its client address, which another member may have taken over.
      return answer.type === 'stateHashes' && answer.memberId === other.id ? answer.marks : null
    } catch (error) {
      if (error instanceof BalsaError) return null
      throw error
    }
  }

  /** The newest common checkpoint decides, because each hash covers all earlier ones. */
  #compare({ id, name }: OtherMember, marks: readonly HashMark[]): void {
    const theirs = new Map(marks.map(({ index, hash }) => [index, hash]))
    const ours = this.#options.marks().findLast(({ index }) => theirs.has(index))
    const hash = ours === undefined ? undefined : theirs.get(ours.index)
    if (ours === undefined || hash === undefined) return
    const known = this.#differing.get(id)
    if (ours.hash === hash) {
      if (known !== undefined)
        this.#options.logger.info({ peer: formatId(id), name, index: ours.index }, 'the states of the members agree again')
      this.#differing.delete(id)
      this.#agreeing.set(id, ours.index)
    } else {
      this.#agreeing.delete(id)
      this.#differing.set(id, {
        name,
        index: ours.index,
        sinceIndex: known?.sinceIndex ?? ours.index,
        ours: ours.hash,
        theirs: hash,
        loggedAtMs: known?.loggedAtMs ?? Number.NEGATIVE_INFINITY,
      })
    }
  }

  #forget(id: MemberId): void {
    this.#differing.delete(id)
    this.#agreeing.delete(id)
  }

  /** Runs after all comparisons, when the suspect is known. */
  #log(): void {
    const nowMs = this.#options.clock.now()
    const suspect = this.#suspect
    for (const [id, difference] of this.#differing) {
      if (nowMs - difference.loggedAtMs < REPEAT_MS) continue
      difference.loggedAtMs = nowMs
      const { name, index, ours, theirs } = difference
      this.#options.logger.error(
        { peer: formatId(id), name, index, ours, theirs, suspect },
        `DIVERGED: the states of this member and ${name} differ although their logs are equal: ${ADVICE[suspect]}`,
      )
    }
  }
}
