import type { Command, CommandResult, KvStateMachine } from '@balsa/kv'
import { BalsaError, type Clock, type Proposed, type Replica, type Timer } from '@balsa/raft'

/** A write about no more keys goes at once, as a put does: guarded writes, locks and elections are such. */
const FEW_KEYS = 32
/** Keys of the others that are in the log and not applied, at which the next one waits: about a tenth of a second of work. */
const MOST_KEYS_UNDER_WAY = 16_384
/** To count takes time, too: a write about more keys takes all the room. */
const MOST_COUNTED_KEYS = 4096
/** Of its time a write waits so much at most. Let in at the last moment, all would be applied, and none answered. */
const WAITING_SHARE = 0.75
const MOST_WAITING = 10_000
const MOST_WAITING_BYTES = 64 * 1024 * 1024

export interface WriteAdmissionOptions {
  readonly replica: Pick<Replica<CommandResult>, 'propose'>
  readonly machine: Pick<KvStateMachine, 'keysConcerned'>
  readonly clock: Clock
}

interface CostlyWrite {
  readonly command: Uint8Array
  readonly parsed: Command
  readonly untilMs: number
  /** Ends its wait. */
  readonly timer: Timer
  readonly resolve: (proposed: Proposed<CommandResult>) => void
  readonly reject: (error: unknown) => void
}

/**
 * The way of clients' writes into the log. A transaction of a few bytes may be about a million keys, and what is in the log has to be
 * applied by every member before anything behind it, whether its client still waits or not. So those about many keys wait here, in their
 * order, where other writes pass them: a renewal of a lease finds one long command before it, not all that were sent.
 */
export class WriteAdmission {
  readonly #options: WriteAdmissionOptions
  /** The oldest first. */
  readonly #waiting = new Set<CostlyWrite>()
  #waitingBytes = 0
  #keysUnderWay = 0

  constructor(options: WriteAdmissionOptions) {
    this.#options = options
  }

  /** As `Replica.propose`. `parsed`: the same command. OVERLOADED (refused) when its turn does not come in time. */
  propose(command: Uint8Array, options: { readonly untilMs: number }, parsed: Command): Promise<Proposed<CommandResult>> {
    return this.isCheap(parsed) ? this.#options.replica.propose(command, options) : this.#wait(command, options.untilMs, parsed)
  }

  /** Whether it goes into the log at once. */
  isCheap(parsed: Command): boolean {
    try {
      return this.#options.machine.keysConcerned(parsed, FEW_KEYS) <= FEW_KEYS
    } catch {
      // The store cannot be read. It is asked again in its turn, where that becomes the answer.
      return false
    }
  }

  async #wait(command: Uint8Array, untilMs: number, parsed: Command): Promise<Proposed<CommandResult>> {
    const { clock } = this.#options
    const leftMs = untilMs - clock.now()
    if (leftMs <= 0 || this.#waiting.size >= MOST_WAITING || this.#waitingBytes >= MOST_WAITING_BYTES) throw overloaded()
    return new Promise((resolve, reject) => {
      const timer = clock.setTimer(WAITING_SHARE * leftMs, () => {
        this.#endWait(write)
        reject(overloaded())
      })
      const write = { command, parsed, untilMs, timer, resolve, reject }
      this.#waiting.add(write)
      this.#waitingBytes += command.length
      this.#admit()
    })
  }

  #endWait(write: CostlyWrite): void {
    this.#waiting.delete(write)
    this.#waitingBytes -= write.command.length
    write.timer.cancel()
  }

  #admit(): void {
    for (const write of this.#waiting) {
      if (this.#keysUnderWay >= MOST_KEYS_UNDER_WAY) return
      this.#endWait(write)
      void this.#counted(write)
        .then(write.resolve, write.reject)
        .then(() => this.#admit())
    }
  }

  async #counted({ command, parsed, untilMs, reject }: CostlyWrite): Promise<Proposed<CommandResult>> {
    const { replica, machine, clock } = this.#options
    const counted = machine.keysConcerned(parsed, MOST_COUNTED_KEYS)
    // Its keys may be gone by now: thousands of such must not be counted in one turn.
    const keys = counted > MOST_COUNTED_KEYS ? MOST_KEYS_UNDER_WAY : Math.max(FEW_KEYS, counted)
    // The replica is not told of the deadline: it weighs on the log until it is applied, or this member does not lead any more.
    const timer = clock.setTimer(Math.max(0, untilMs - clock.now()), () => reject(unknown()))
    this.#keysUnderWay += keys
    try {
      return await replica.propose(command)
    } finally {
      this.#keysUnderWay -= keys
      timer.cancel()
    }
  }
}

export const overloaded = (): BalsaError =>
  new BalsaError('OVERLOADED', 'other writes about many keys are before this one', { hint: 'Send fewer of them at a time.' })

const unknown = (): BalsaError =>
  new BalsaError('OUTCOME_UNKNOWN', 'the deadline passed while a write about many keys was in the log: it may still be applied')
