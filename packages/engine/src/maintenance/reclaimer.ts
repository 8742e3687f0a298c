/**
 * Frees disk space in passes. A pass copies the live data out of the segments with the most garbage (its victims).
 *
 * The ratios below keep the files within twice the live bytes, plus a few times `slackBytes`. A pass starts when garbage reaches half the
 * live bytes, and copies at most a fifth of the live bytes. If garbage keeps growing, writers may add only less than the pass will free.
 *
 * A pass also creates garbage, because it rewrites the branches above the nodes that it moves. With very long keys it can create as much as
 * it frees. The reclaimer then tolerates that level of garbage, because otherwise the passes would never end.
 */
import { BalsaError, type Timer } from '@balsa/raft'
import { hasCode, stopped } from '../context.js'
import type { Segment } from '../files/segment.js'
import type { State } from '../state.js'
import type { Checkpointer } from './checkpointer.js'
import { Relocation } from './relocation.js'

const START_SHARE = 0.5
const COPY_SHARE = 0.2
const WRITE_SHARE = 0.15
/** A segment with a higher fraction of live bytes is not worth copying, except in a defragmentation. */
const MAX_FILL = 0.75
const MAX_DEFRAGMENTED_FILL = 0.95
/** Small segments, left from when the store was smaller, are merged once there are more than this many. That bounds the open files. */
const MAX_SMALL_FILES = 32
/** The store counts as idle during a pass if writers add at most this fraction of the garbage that the pass removes. */
const QUIET_SHARE = 0.1

export interface ReclaimHooks {
  check(): void
  freeBytes(): Promise<number | null>
  onReclaimed(): void
}

interface Pass {
  readonly relocation: Relocation
  /** The bytes that writers may add before the pass ends. */
  readonly allowance: number
  written: number
}

const sizeOf = (segments: readonly Segment[]): number => segments.reduce((sum, { fileBytes }) => sum + fileBytes, 0)
const liveOf = (segments: readonly Segment[]): number => segments.reduce((sum, { liveBytes }) => sum + liveBytes, 0)
const garbageOf = (segments: readonly Segment[]): number => sizeOf(segments) - liveOf(segments)
const fillOf = ({ liveBytes, fileBytes }: Segment): number => liveBytes / fileBytes

export class Reclaimer {
  readonly #state: State
  readonly #checkpointer: Checkpointer
  readonly #hooks: ReclaimHooks
  #pass: Pass | null = null
  #queue: Promise<unknown> = Promise.resolve()
  #retry: Timer | null = null
  /** The garbage that is tolerated, as a share of the live bytes. */
  #startShare = START_SHARE
  /** The garbage bytes when `#startShare` was raised. They cap the raised tolerance, so that it does not grow with the store. */
  #futileBytes = 0
  /** The bytes that writers have added since the latest pass began. */
  #writtenBytes = 0
  #isScheduled = false
  #hasConsidered = false
  #isLate = false
  #isStopped = false

  constructor(state: State, checkpointer: Checkpointer, hooks: ReclaimHooks) {
    this.#state = state
    this.#checkpointer = checkpointer
    this.#hooks = hooks
  }

  /** Whether writers are ahead of the pass and must wait. They get half their allowance while it copies, and the rest afterwards. */
  get isBehind(): boolean {
    const pass = this.#pass
    if (pass === null || !this.#isLate) return false
    return pass.written > pass.allowance * (pass.relocation.isFinished ? 1 : pass.relocation.progress / 2)
  }

  wrote(bytes: number): void {
    // Check for garbage at the first write too: a short-lived process has no checkpoint until it closes.
    if (!this.#hasConsidered) this.consider()
    this.#writtenBytes += bytes
    if (this.#pass !== null && this.#isLate) this.#pass.written += bytes
  }

  /** The segments that were closed to appends before the newest checkpoint. Their live bytes can no longer grow. */
  get #settled(): Segment[] {
    return this.#state.segments.live.filter(({ finishedAt }) => finishedAt < this.#state.manifestTime)
  }

  get #toleratedBytes(): number {
    const { usedBytes } = this.#state.manifest
    const raisedBytes = Math.min(this.#startShare * usedBytes, this.#futileBytes)
    return Math.max(START_SHARE * usedBytes, raisedBytes) + this.#state.context.limits.slackBytes
  }

  /** Schedules a pass if there is enough garbage. Called after each checkpoint. */
  consider(): void {
    const { segments, context } = this.#state
    if (this.#isStopped) return
    this.#hasConsidered = true
    // If the store has shrunk, close oversized active segments to appends, so that their garbage can be reclaimed.
    if (segments.finishActive(2 * segments.fullBytes)) this.#checkpointer.changed()
    this.#isLate = garbageOf(this.#settled) > 1.2 * this.#toleratedBytes
    if (this.#isScheduled || this.#candidates().length === 0) return
    this.#isScheduled = true
    const job = async (): Promise<void> => {
      this.#isScheduled = false
      const candidates = this.#candidates()
      const victims = await this.#affordable(candidates)
      this.#retry?.cancel()
      // If the disk is too full for a pass, retry on a timer: an idle store has no further checkpoint that would trigger one.
      if (victims.length === 0 && candidates.length > 0 && !this.#isStopped)
        this.#retry = context.clock.setTimer(context.limits.maxDelayMs, () => this.consider())
      await this.#reclaim(victims)
    }
    this.#enqueue(job).catch((error: unknown) => hasCode(error, 'STOPPED') || context.fail(error))
  }

  #candidates(): Segment[] {
    const settled = this.#settled
    if (garbageOf(settled) <= this.#toleratedBytes) {
      const small = settled.filter(({ fileBytes }) => fileBytes < this.#state.segments.fullBytes / 4)
      return small.length > MAX_SMALL_FILES ? small : []
    }
    const sparse = settled.filter((segment) => fillOf(segment) <= MAX_FILL)
    const nodes = sparse.filter(({ holdsNodes }) => holdsNodes)
    // Prefer node segments if they hold half of the garbage: a pass that moves no values does not have to read every leaf.
    return 2 * garbageOf(nodes) >= garbageOf(sparse) ? nodes : sparse
  }

  /** Picks the emptiest candidates that fit the copy budget. A pass must not fill the disk, because it frees space only at its end. */
  async #affordable(candidates: readonly Segment[]): Promise<Segment[]> {
    const usableBytes = ((await this.#hooks.freeBytes()) ?? Number.POSITIVE_INFINITY) / 2
    const budget = COPY_SHARE * this.#state.manifest.usedBytes + this.#state.context.limits.slackBytes / 2
    const victims: Segment[] = []
    for (const segment of candidates.toSorted((a, b) => fillOf(a) - fillOf(b))) {
      if (liveOf(victims) + segment.liveBytes <= (victims.length === 0 ? usableBytes : Math.min(usableBytes, budget))) victims.push(segment)
    }
    return victims
  }

  /** Runs a pass. If the files should have shrunk but did not, it raises the tolerated share of garbage. */
  async #reclaim(victims: readonly Segment[]): Promise<void> {
    if (victims.length === 0) return
    const { segments, manifest } = this.#state
    const [size, garbage, freed] = [sizeOf(segments.live), garbageOf(this.#settled), garbageOf(victims)]
    // The files must shrink only if the garbage exceeds the tolerated amount and all victims hold tree nodes. A pass that moves values may
    // not shrink them: it also rewrites the leaves that point to those values, and the old leaves become garbage.
    const mustShrink = garbage > this.#toleratedBytes && victims.every(({ holdsNodes }) => holdsNodes)
    // Remember the writes since the previous pass began: this pass's final checkpoint may include them, and they grow the files too.
    const writtenBefore = this.#writtenBytes
    this.#writtenBytes = 0
    await this.#empty(victims)
    if (!mustShrink) return
    const growth = sizeOf(segments.live) - size
    if (growth < 0) this.#startShare = START_SHARE
    else if (this.#state.openBatchTime === null && writtenBefore + this.#writtenBytes <= QUIET_SHARE * freed) {
      this.#futileBytes = garbage + growth
      this.#startShare = this.#futileBytes / Math.max(1, manifest.usedBytes)
    }
  }

  async #empty(victims: readonly Segment[]): Promise<void> {
    const state = this.#state
    const relocation = new Relocation(state.tables, victims, () => this.#checkpointer.changed())
    const allowance = Math.min(MAX_FILL * garbageOf(victims), WRITE_SHARE * state.manifest.usedBytes + state.context.limits.slackBytes / 2)
    this.#pass = { relocation, allowance, written: 0 }
    try {
      await state.context.inSlices(relocation.steps(), () => {
        this.#check()
        // Pause while a batch is open: it has forked the tables, so its commit would undo the step.
        return state.openBatchTime === null && state.segments.hasBufferSpace && !this.#checkpointer.isBehind
      })
      await this.#checkpoint()
      this.#hooks.onReclaimed()
    } finally {
      this.#pass = null
      state.context.notify()
    }
  }

  async #checkpoint(): Promise<void> {
    this.#checkpointer.changed()
    const isDurable = this.#checkpointer.request()
    await this.#state.context.until(() => {
      this.#check()
      return isDurable()
    })
  }

  /**
   * Rewrites segments with garbage: values first, since moving them changes leaves, then nodes. @throws UNAVAILABLE if the disk is full.
   */
  async defragment(): Promise<void> {
    for (const holdsNodes of [false, true])
      await this.rewrite((segment) => segment.holdsNodes === holdsNodes && fillOf(segment) < MAX_DEFRAGMENTED_FILL)
  }

  /** Writes a new manifest, and empties the segments that `isChosen` selects. @throws UNAVAILABLE if the disk is too full. */
  rewrite(isChosen: (segment: Segment) => boolean): Promise<void> {
    const { segments } = this.#state
    return this.#enqueue(async () => {
      segments.finishActive()
      await this.#checkpoint()
      const chosen = segments.live.filter(isChosen)
      segments.finishActive()
      for (let left = chosen; left.length > 0;) {
        await segments.settled()
        const victims = await this.#affordable(left)
        if (victims.length === 0) throw noSpaceError()
        await this.#empty(victims)
        left = left.filter((segment) => !victims.includes(segment))
      }
      await segments.settled()
    })
  }

  #enqueue(job: () => Promise<void>): Promise<void> {
    const done = this.#queue.then(() => {
      this.#check()
      return job()
    })
    this.#queue = done.catch(() => undefined)
    return done
  }

  #check(): void {
    this.#hooks.check()
    if (this.#isStopped) throw stopped()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#retry?.cancel()
    this.#state.context.notify()
    await this.#queue
  }
}

const noSpaceError = (): BalsaError =>
  new BalsaError('UNAVAILABLE', 'not enough free disk space to rewrite the data files', {
    hint: 'Free twice the size of the largest data file, then try again.',
  })
