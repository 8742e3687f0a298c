/**
 * Compares the members' `stateFingerprint`. Some time after a command, the leader appends a version mark. Each member takes its fingerprint
 * when it applies that mark, and asks the others for theirs until a majority agrees with it. An idle group has no timer and sends nothing.
 */
import { messageOf } from '@balsa/util/internal'
import type { LogIndex, MemberId } from '../../base/types.js'
import { LostLogError } from '../../core/lost-log.js'
import type { Clock, Random, Timer } from '../../ports/clock.js'
import type { Driver } from '../driver.js'
import type { ResolvedReplicaOptions } from '../options.js'
import { amongMembers, type Checkpoint, type Divergence, DivergenceWatch } from './divergence-watch.js'

/** Peer call without arguments. Returns a `Report` as JSON. */
const FINGERPRINTS = 'balsa.machine.fingerprints'
const KEPT_CHECKPOINTS = 4
/** The interval between marks is at least this multiple of the time that a fingerprint takes. */
const SPACING = 100

interface Report {
  readonly version: number
  readonly checkpoints: readonly Checkpoint[]
}

interface Parts {
  readonly clock: Clock
  readonly random: Random
  readonly driver: Pick<Driver, 'core' | 'calls' | 'applyLoop' | 'events' | 'running' | 'role' | 'fail'>
  readonly options: ResolvedReplicaOptions
  readonly fingerprint: () => string | Promise<string>
  /** Appends a version mark, if the group can have one. */
  readonly mark: () => Promise<void>
}

export class Fingerprints {
  readonly #parts: Parts
  readonly #watch: DivergenceWatch
  /** Marks up to this index were in the log at the start. A fingerprint at each of them would slow the replay. */
  readonly #replayedIndex: LogIndex
  #checkpoints: readonly Checkpoint[] = []
  #durationMs = 0
  /** Runs while a state may have changed since the last mark. */
  #markTimer: Timer | null = null
  #compareTimer: Timer | null = null

  constructor(parts: Parts) {
    const { driver } = parts
    const { core, applyLoop } = driver
    this.#parts = parts
    this.#replayedIndex = core.lastIndex
    this.#watch = new DivergenceWatch({
      ...parts,
      ...amongMembers(core.id, () => core.configuration),
      everyMs: null,
      marks: () => this.#checkpoints,
      ask: (id) => this.#ask(id),
      onVerdict: (divergence) => this.#decided(divergence),
    })
    driver.calls.handle(FINGERPRINTS, () => {
      const report: Report = { version: applyLoop.version.own, checkpoints: this.#checkpoints }
      return new TextEncoder().encode(JSON.stringify(report))
    })
    applyLoop.atMark = (index) => (index > this.#replayedIndex ? this.#take(index) : null)
    applyLoop.listeners.push((_entries, results) => {
      if (results.length > 0) this.#scheduleMark()
    })
    // A member that connects may have restarted with another state.
    driver.events.on('peer', ({ up }) => up && this.#scheduleMark())
  }

  stop(): void {
    this.#watch.stop()
    this.#markTimer?.cancel()
    this.#compareTimer?.cancel()
  }

  #scheduleMark(): void {
    const { clock, driver, options, mark } = this.#parts
    if (this.#markTimer !== null || !driver.running || driver.core.isWitness || driver.core.configuration.members.length === 1) return
    this.#markTimer = clock.setTimer(Math.max(options.divergenceCheckMs, SPACING * this.#durationMs), () => {
      // Try again until a mark is applied: this attempt may fail, or this member may come to lead.
      this.#markTimer = null
      this.#scheduleMark()
      if (driver.role === 'leader') mark().catch(() => undefined)
    })
  }

  async #take(index: LogIndex): Promise<void> {
    const { clock, options, fingerprint } = this.#parts
    this.#markTimer?.cancel()
    this.#markTimer = null
    const startMs = clock.now()
    try {
      const hash: unknown = await fingerprint()
      if (typeof hash !== 'string') throw new TypeError(`it must return a string, not ${typeof hash}`)
      this.#checkpoints = [...this.#checkpoints, { index, hash }].slice(-KEPT_CHECKPOINTS)
    } catch (error) {
      // It would fail on every member, and the state is intact, so a stop would only take the group down.
      this.#decided({ suspect: 'unknown', members: [], text: `cannot compare the states: stateFingerprint failed: ${messageOf(error)}` })
      return
    }
    this.#durationMs = clock.now() - startMs
    this.#compareAfter(Math.min(options.core.electionTimeoutMs, options.divergenceCheckMs / 2), index)
  }

  #compareAfter(delayMs: number, index: LogIndex): void {
    const { clock, driver, options } = this.#parts
    if (!driver.running) return
    const compare = async (): Promise<void> => {
      await this.#watch.check()
      const isSettled = this.#checkpoints.at(-1)?.index !== index || this.#watch.isConfirmedAt(index)
      if (!isSettled) this.#compareAfter(Math.min(2 * delayMs, options.divergenceCheckMs), index)
    }
    this.#compareTimer?.cancel()
    this.#compareTimer = clock.setTimer(delayMs, () => void compare().catch((error: unknown) => driver.fail(error)))
  }

  async #ask(id: MemberId): Promise<readonly Checkpoint[] | null> {
    const { calls, applyLoop } = this.#parts.driver
    const report = JSON.parse(new TextDecoder().decode(await calls.call(id, FINGERPRINTS, new Uint8Array(), {}))) as Report
    // Another version may have another fingerprint for the same state.
    return report.version === applyLoop.version.own ? report.checkpoints : null
  }

  #decided(divergence: Divergence): void {
    const { driver } = this.#parts
    driver.events.emit({ type: 'divergence', ...divergence })
    // Report the log as lost, so that the member does not serve after a restart, and a repair takes the state from the leader.
    if (divergence.suspect === 'this') driver.fail(new LostLogError(divergence.text, 'peer'))
  }
}
