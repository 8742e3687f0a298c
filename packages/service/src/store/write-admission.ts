import type { Command, CommandResult, KvStateMachine, WriteStamp } from '@balsa/machine/internal'
import { BalsaError, type Clock, type Proposed, type Replica, type Timer } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import type { RoutedCallOptions } from './member-store.js'
import { PendingWrites } from './pending-writes.js'

/** A write that touches at most this many keys is proposed at once. That covers puts, conditional writes, locks and elections. */
const FEW_KEYS = 32
/** Large writes wait while this many keys of earlier large writes are proposed but not applied: about 100 ms of work. */
const MAX_KEYS_IN_FLIGHT = 16_384
/** Counting stops at this many keys, because counting takes time too. A write with more keys counts as MAX_KEYS_IN_FLIGHT. */
const MAX_COUNTED_KEYS = 4096
/** The fraction of its timeout that a write may spend queued. A write admitted later would be applied after its caller timed out. */
const WAITING_SHARE = 0.75
const MAX_WAITING = 10_000
const MAX_WAITING_BYTES = 64 * 1024 * 1024

export interface WriteAdmissionOptions {
  readonly replica: Pick<Replica<CommandResult>, 'propose'>
  readonly machine: Pick<KvStateMachine, 'keysConcerned'>
  readonly clock: Clock
}

interface LargeWrite {
  readonly command: Uint8Array
  readonly parsed: Command
  readonly untilMs: number
  readonly forward: boolean
  /** Rejects the write if it waits too long. */
  readonly timer: Timer
  readonly resolve: (proposed: Proposed<CommandResult>) => void
  readonly reject: (error: unknown) => void
}

/**
 * Admission control for the writes that this member receives. A transaction of a few bytes can touch a million keys, and once it is in the
 * log every member must apply it before any later entry, even if its client has left. Large writes therefore queue here, and small writes
 * overtake them: a lease renewal waits for at most one long command per member.
 */
export class WriteAdmission {
  readonly #options: WriteAdmissionOptions
  /** The queued large writes, oldest first. */
  readonly #waiting = new Set<LargeWrite>()
  readonly #pending: PendingWrites<Proposed<CommandResult>>
  #waitingBytes = 0
  #keysInFlight = 0

  constructor(options: WriteAdmissionOptions) {
    this.#options = options
    this.#pending = new PendingWrites(options.clock)
  }

  /** Like `Replica.propose`. `parsed` is the decoded command. Rejects with OVERLOADED if the write is not admitted in time. */
  propose(command: Uint8Array, options: RoutedCallOptions, parsed: Command): Promise<Proposed<CommandResult>> {
    const isAdmitted = this.isCheap(parsed) || this.#pending.has(stampOf(parsed), command)
    return isAdmitted ? this.#proposeOnce(command, options, parsed) : this.#wait(command, options, parsed)
  }

  #proposeOnce(command: Uint8Array, options: RoutedCallOptions, parsed: Command): Promise<Proposed<CommandResult>> {
    const { replica } = this.#options
    const stamp = stampOf(parsed)
    if (stamp === null) return replica.propose(command, options)
    return this.#pending.run(stamp, command, options.untilMs, (untilMs) => replica.propose(command, { ...options, untilMs }))
  }

  /** Whether the write touches few enough keys to bypass the queue. */
  isCheap(parsed: Command): boolean {
    try {
      return this.#options.machine.keysConcerned(parsed, FEW_KEYS) <= FEW_KEYS
    } catch {
      // The store cannot be read. Queue the write: its keys are counted again on admission, which then reports the error.
      return false
    }
  }

  async #wait(command: Uint8Array, { untilMs, forward = true }: RoutedCallOptions, parsed: Command): Promise<Proposed<CommandResult>> {
    const { clock } = this.#options
    const leftMs = untilMs - clock.now()
    if (leftMs <= 0 || this.#waiting.size >= MAX_WAITING || this.#waitingBytes >= MAX_WAITING_BYTES) throw overloaded()
    return new Promise((resolve, reject) => {
      const timer = clock.setTimer(WAITING_SHARE * leftMs, () => {
        this.#endWait(write)
        reject(overloaded())
      })
      const write = { command, parsed, untilMs, forward, timer, resolve, reject }
      this.#waiting.add(write)
      this.#waitingBytes += command.length
      this.#admit()
    })
  }

  #endWait(write: LargeWrite): void {
    const wasWaiting = this.#waiting.delete(write)
    invariant(wasWaiting, 'a large write is either refused or proposed, never both')
    this.#waitingBytes -= write.command.length
    write.timer.cancel()
  }

  #admit(): void {
    for (const write of this.#waiting) {
      if (this.#keysInFlight >= MAX_KEYS_IN_FLIGHT) return
      this.#endWait(write)
      void this.#counted(write)
        .then(write.resolve, write.reject)
        .then(() => this.#admit())
    }
  }

  async #counted({ command, parsed, untilMs, forward, reject }: LargeWrite): Promise<Proposed<CommandResult>> {
    const { machine, clock } = this.#options
    const counted = machine.keysConcerned(parsed, MAX_COUNTED_KEYS)
    // Count at least FEW_KEYS, even if the keys are gone by now. Otherwise thousands of such writes could be admitted at once.
    const keys = counted > MAX_COUNTED_KEYS ? MAX_KEYS_IN_FLIGHT : Math.max(FEW_KEYS, counted)
    // Propose without a deadline: the write's keys stay in flight until it is applied or lost, even after its caller has timed out.
    const timer = clock.setTimer(Math.max(0, untilMs - clock.now()), () => reject(unknown()))
    this.#keysInFlight += keys
    try {
      return await this.#proposeOnce(command, { untilMs: Infinity, forward }, parsed)
    } finally {
      this.#keysInFlight -= keys
      timer.cancel()
    }
  }
}

const stampOf = (command: Command): WriteStamp | null => ('stamp' in command ? command.stamp : null)

export const overloaded = (): BalsaError =>
  new BalsaError('OVERLOADED', `write rejected: too many large writes (over ${FEW_KEYS} keys each) are queued`, {
    hint: 'Send fewer of them at a time.',
  })

const unknown = (): BalsaError =>
  new BalsaError('OUTCOME_UNKNOWN', 'a large write timed out after it was proposed; it may still be applied')
