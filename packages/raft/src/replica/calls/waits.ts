import { BalsaError } from '@balsa/util/internal'
import { describeId } from '../../base/member-names.js'
import type { Clock } from '../../ports/clock.js'
import type { CallOptions, CancelReason } from './calls.js'
import type { Driver } from '../driver.js'

/** A state that {@link Replica.waitFor} can wait for. */
export type WaitCondition = 'leader-known' | 'is-leader' | 'caught-up' | { readonly voter: string } | { readonly index: number }

type WatchedDriver = Pick<Driver, 'core' | 'applyLoop' | 'guards' | 'running' | 'watch' | 'stoppedError'>

interface WaitHost {
  readonly clock: Clock
  readonly electionTimeoutMs: number
  /** False as soon as the replica begins to close. */
  readonly isRunning: () => boolean
  readonly readIndex: (options: CallOptions) => Promise<unknown>
}

/** Lets callers wait for a state of the replica, until their deadline, their signal or the replica's stop. */
export class Waits {
  readonly #driver: WatchedDriver
  readonly #host: WaitHost

  constructor(driver: WatchedDriver, host: WaitHost) {
    this.#driver = driver
    this.#host = host
  }

  async waitFor(condition: WaitCondition, options: CallOptions): Promise<void> {
    const { core } = this.#driver
    if (typeof condition === 'object' && condition !== null) {
      if ('index' in condition) return this.#untilApplied(condition.index, options)
      if (typeof condition.voter === 'string') return this.#untilVoter(condition.voter, options)
    }
    switch (condition) {
      case 'leader-known':
        return this.until(() => core.leaderId !== null, options)
      case 'is-leader':
        return this.until(() => core.role === 'leader', options)
      case 'caught-up':
        return this.untilCaughtUp(this.#absolute(options))
      default:
        throw new BalsaError('INVALID', `waitFor: unknown condition ${JSON.stringify(condition)}`, {
          hint: 'Use leader-known, is-leader, caught-up, { index } or { voter: name }.',
        })
    }
  }

  #untilVoter(name: string, options: CallOptions): Promise<void> {
    const { core } = this.#driver
    // A configuration is active before it commits, and may still be truncated. It has committed once this index has.
    let listedAtIndex = Infinity
    return this.until(() => {
      const { members, voters, votersOutgoing } = core.configuration
      // A replacement is listed after the member whose name it takes.
      const member = members.findLast((each) => each.name === name)
      const votes = member !== undefined && voters.includes(member.id) && votersOutgoing.length === 0
      listedAtIndex = votes ? Math.min(listedAtIndex, core.lastIndex) : Infinity
      return core.commitIndex >= listedAtIndex
    }, options)
  }

  #untilApplied(index: number, options: CallOptions): Promise<void> {
    const { applyLoop } = this.#driver
    if (!Number.isSafeInteger(index) || index < 0)
      throw new BalsaError('INVALID', `waitFor: index must be a log index, not ${String(index)}`)
    return this.until(() => applyLoop.appliedIndex >= index && applyLoop.readable, options)
  }

  async untilCaughtUp(options: CallOptions): Promise<void> {
    const { core, guards } = this.#driver
    for (;;) {
      await this.waitFor('leader-known', options)
      const { term, leaderId } = core
      try {
        await this.#host.readIndex(options)
        return
      } catch (error) {
        const temporary = error instanceof BalsaError && ['NO_LEADER', 'NOT_LEADER', 'OVERLOADED', 'UNAVAILABLE'].includes(error.code)
        if (!temporary) throw error
      }
      // A stalled member refuses the read before it looks at the deadline.
      const ended = guards.refusal(options)
      if (ended !== null) throw ended
      // Asking the same leader again at once would spin: one that has stepped down refuses until this member notices.
      await this.#pause(() => core.term !== term || core.leaderId !== leaderId, options)
    }
  }

  /** Waits a tenth of an election timeout, or until `isOver`. */
  async #pause(isOver: () => boolean, options: CallOptions): Promise<void> {
    const { clock, electionTimeoutMs } = this.#host
    try {
      await this.until(isOver, { ...options, untilMs: Math.min(options.untilMs ?? Infinity, clock.now() + electionTimeoutMs / 10) })
    } catch (error) {
      if (!(error instanceof BalsaError) || error.code !== 'DEADLINE') throw error
    }
  }

  /** Converts a timeout to a deadline that several steps can share. */
  #absolute({ timeoutMs, ...options }: CallOptions): CallOptions {
    if (timeoutMs === undefined) return options
    return { ...options, untilMs: Math.min(options.untilMs ?? Infinity, this.#host.clock.now() + timeoutMs) }
  }

  /** Checks `condition` now and after each iteration of the driver. */
  until(condition: () => boolean, options: CallOptions): Promise<void> {
    const { guards } = this.#driver
    if (!this.#host.isRunning()) return Promise.reject(this.#driver.stoppedError())
    if (condition()) return Promise.resolve()
    const refusal = guards.refusal(options)
    if (refusal !== null) return Promise.reject(refusal)
    return new Promise((resolve, reject) => {
      const end = (finish: () => void): void => {
        unwatch()
        guard?.release()
        finish()
      }
      const guard = guards.guard(
        {
          cancel: (reason, cause) => end(() => reject(this.#waitError(reason, cause))),
        },
        options,
      )
      const unwatch = this.#driver.watch(() => {
        if (!this.#driver.running) end(() => reject(this.#driver.stoppedError()))
        else if (condition()) end(resolve)
      })
    })
  }

  #waitError(reason: CancelReason, cause: unknown): BalsaError {
    const { leaderId, configuration } = this.#driver.core
    const why = reason === 'ABORTED' ? 'the caller aborted' : 'the time limit passed'
    const voters = configuration.members
      .filter(({ id }) => configuration.voters.includes(id))
      .map(({ name, address }) => `${name} ${address}`)
    const leader = leaderId === null ? 'no leader is known' : `member ${describeId(configuration.members, leaderId)} leads`
    return new BalsaError(reason, `${why}: ${leader}`, {
      ...(leaderId === null ? { hint: `More than half of these must run and reach each other: ${voters.join(', ')}.` } : {}),
      ...(cause === undefined ? {} : { cause }),
    })
  }
}
