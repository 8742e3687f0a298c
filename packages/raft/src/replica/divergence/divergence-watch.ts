/**
 * Members with equal logs must have equal states. Each member periodically compares hash checkpoints with the others, so that a bug or
 * corruption is found before a leader change spreads it.
 *
 * A member is wrong if a majority of the voters that hold data agree with each other and differ from it. Merely differing from most members
 * is not enough: if all states differed, every member would discard its own state.
 */
import { BalsaError, invariant } from '@balsa/util/internal'
import { type Configuration, formatId, type MemberId } from '../../base/types.js'
import type { Clock, Random, Timer } from '../../ports/clock.js'

/** The hash of a member's state at a log index. */
export interface Checkpoint {
  readonly index: number
  readonly hash: string
}

interface OtherMember {
  readonly id: MemberId
  readonly name: string
}

export interface DivergenceWatchOptions {
  readonly clock: Clock
  readonly random: Random
  readonly logger?: Record<'error' | 'info', (fields: object, message: string) => void>
  /** The mean interval between comparisons. Null if the owner calls `check` itself. */
  readonly everyMs: number | null
  /** The other members that hold data. */
  readonly others: () => readonly OtherMember[]
  /** Whether the members `ids`, plus this member if `withSelf`, form a majority of the voters that hold data. */
  readonly isMajority: (ids: readonly MemberId[], withSelf: boolean) => boolean
  /** This member's hash checkpoints. */
  readonly marks: () => readonly Checkpoint[]
  /** Fetches the hashes of another member, or null if they cannot be compared. Rejects if it does not respond in time. */
  readonly ask: (id: MemberId) => Promise<Marks | null>
  /** Called when a divergence is found, and when its suspect changes. */
  readonly onVerdict: (divergence: Divergence) => void
}

/** Which member is most likely wrong according to the majority. `unknown` if there is no majority. */
export type Suspect = 'this' | 'other' | 'unknown'

export interface Divergence {
  readonly suspect: Suspect
  /** The members whose state differs from this member's state. */
  readonly members: readonly MemberId[]
  /** A one-line description for operators. */
  readonly text: string
}

/** A lasting divergence is logged again at this interval. */
const REPEAT_MS = 10 * 60_000

/** While no majority can decide which member is wrong, the comparison interval is divided by this factor. */
const UNDECIDED_SPEEDUP = 5

type Marks = readonly Checkpoint[]

/** Returns the checkpoints that both lists have, by ascending index. Each hash covers all earlier checkpoints. */
function common(ours: Marks, theirs: Marks): { readonly index: number; readonly ours: string; readonly theirs: string }[] {
  return ours.flatMap(({ index, hash }) =>
    theirs.filter((mark) => mark.index === index).map((mark) => ({ index, ours: hash, theirs: mark.hash })),
  )
}

/** Whether two members agree at `index` or later. Agreement at an earlier index says nothing about which member has diverged. */
function agreeSince(a: Marks, b: Marks, index: number): boolean {
  const newest = common(a, b).at(-1)
  return newest !== undefined && newest.index >= index && newest.ours === newest.theirs
}

interface Difference {
  readonly name: string
  readonly index: number
  /** The index at which the member was first seen to differ. */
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
  /** For each member that agrees with this member, the index at which it last agreed. */
  readonly #agreeing = new Map<MemberId, number>()
  #isOutvoted = false
  #reported: Suspect | undefined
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

  /** The current divergence, or null if no member is known to differ. */
  get current(): Divergence | null {
    if (this.#differing.size === 0) return null
    const suspect = this.#suspect
    const members = [...this.#differing.values()].map(({ name, index }) => `${name} at index ${index}`).join(', ')
    return { suspect, members: [...this.#differing.keys()], text: `the state differs from that of ${members}: ${ADVICE[suspect]}` }
  }

  /** Whether a majority, with this member, has agreed at `index` or later. */
  isConfirmedAt(index: number): boolean {
    const withUs = [...this.#agreeing].filter(([, agreedIndex]) => agreedIndex >= index).map(([id]) => id)
    return this.#options.isMajority(withUs, true)
  }

  get #suspect(): Suspect {
    if (this.#isOutvoted) return 'this'
    const sinceIndex = Math.min(...[...this.#differing.values()].map((difference) => difference.sinceIndex))
    return this.isConfirmedAt(sinceIndex) ? 'other' : 'unknown'
  }

  /** Schedules the next comparison with jitter, so that members that started together do not compare at the same moment. */
  #schedule(): void {
    const { clock, random, everyMs } = this.#options
    this.#timer?.cancel()
    if (this.#stopped || everyMs === null) return
    const meanMs = this.#reported === 'unknown' ? everyMs / UNDECIDED_SPEEDUP : everyMs
    this.#timer = clock.setTimer(meanMs * (0.5 + random.next()), () => void this.check())
  }

  /** Compares hashes once with every other member. A member that does not respond keeps its previous verdict. */
  async check(): Promise<void> {
    const others = this.#options.others()
    for (const id of [...this.#differing.keys(), ...this.#agreeing.keys()]) if (!others.some((other) => other.id === id)) this.#forget(id)
    const answers = new Map<MemberId, Marks>()
    const ask = async (other: OtherMember): Promise<void> => {
      const theirs = await this.#marksOf(other)
      if (theirs === null || this.#stopped) return
      answers.set(other.id, theirs)
      this.#compare(other, theirs)
      this.#isOutvoted = this.#contradict(answers)
      // Report as soon as a majority contradicts this member, without waiting for members that do not respond.
      if (this.#isOutvoted) this.#report()
    }
    await Promise.all(others.map(ask))
    this.#report()
    this.#schedule()
  }

  /** Whether the responses show a majority that shares one state, which differs from this member's state. */
  #contradict(answers: ReadonlyMap<MemberId, Marks>): boolean {
    const own = this.#options.marks()
    return [...answers].some(([peer, marks]) => {
      const first = common(own, marks).find(({ ours, theirs }) => ours !== theirs)
      if (first === undefined || !this.#differing.has(peer)) return false
      const agreeing = [...answers].filter(([, other]) => agreeSince(marks, other, first.index)).map(([id]) => id)
      return this.#options.isMajority(agreeing, false)
    })
  }

  #report(): void {
    if (this.#stopped) return
    const { current } = this
    const hasChanged = current?.suspect !== this.#reported
    this.#reported = current?.suspect
    this.#log(hasChanged)
    if (this.#isOutvoted) this.stop()
    if (hasChanged && current !== null) this.#options.onVerdict(current)
  }

  async #marksOf(other: OtherMember): Promise<readonly Checkpoint[] | null> {
    try {
      return await this.#options.ask(other.id)
    } catch (error) {
      if (error instanceof BalsaError) return null
      throw error
    }
  }

  /** Records whether another member's hash equals this member's at their newest common checkpoint. That hash covers all earlier entries. */
  #compare({ id, name }: OtherMember, marks: readonly Checkpoint[]): void {
    const newest = common(this.#options.marks(), marks).at(-1)
    if (newest === undefined) return
    const { index } = newest
    const known = this.#differing.get(id)
    if (newest.ours === newest.theirs) {
      if (known !== undefined) this.#options.logger?.info({ peer: formatId(id), name, index }, 'the states of the members agree again')
      this.#differing.delete(id)
      this.#agreeing.set(id, index)
    } else {
      this.#agreeing.delete(id)
      const { sinceIndex = index, loggedAtMs = Number.NEGATIVE_INFINITY } = known ?? {}
      this.#differing.set(id, { name, ...newest, sinceIndex, loggedAtMs })
    }
  }

  #forget(id: MemberId): void {
    this.#differing.delete(id)
    this.#agreeing.delete(id)
  }

  #log(isNewVerdict: boolean): void {
    const nowMs = this.#options.clock.now()
    const suspect = this.#suspect
    for (const [id, difference] of this.#differing) {
      if (!isNewVerdict && nowMs - difference.loggedAtMs < REPEAT_MS) continue
      difference.loggedAtMs = nowMs
      const { name, index, ours, theirs } = difference
      this.#options.logger?.error(
        { peer: formatId(id), name, index, ours, theirs, suspect },
        `DIVERGED: the states of this member and ${name} differ although their logs are equal: ${ADVICE[suspect]}`,
      )
    }
  }
}

/** The options that follow from the membership of member `own`. */
export function amongMembers(own: MemberId, configuration: () => Configuration): Pick<DivergenceWatchOptions, 'others' | 'isMajority'> {
  return {
    others: () => {
      const { members, witnesses } = configuration()
      return members.filter(({ id }) => id !== own && !witnesses.includes(id))
    },
    isMajority: (ids, withSelf) => {
      // A majority against this member makes it discard its log and state.
      invariant(!ids.includes(own), 'a member does not count as its own peer', { ids })
      return isDataMajority(configuration(), withSelf ? [own, ...ids] : ids)
    },
  }
}

function isDataMajority({ voters, votersOutgoing, witnesses }: Configuration, ids: readonly MemberId[]): boolean {
  const holds = (set: readonly MemberId[]): boolean => {
    const withData = set.filter((id) => !witnesses.includes(id))
    return 2 * withData.filter((id) => ids.includes(id)).length > withData.length
  }
  return holds(voters) && (votersOutgoing.length === 0 || holds(votersOutgoing))
}

/** Throws CORRUPT if a majority contradicts this member's state. */
export function refuseBackupIfDiverged(divergence: Divergence | null): void {
  if (divergence?.suspect !== 'this') return
  throw new BalsaError('CORRUPT', `cannot take a backup: ${divergence.text}`, { hint: 'Take it from another member.' })
}
