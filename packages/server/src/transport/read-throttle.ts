import type { Socket } from 'node:net'
import { TURN_BYTES, type Turns } from '@balsa/kv'
import type { TurnBudget } from './turn-budget.js'

/**
 * When a client's socket is read. Node reads up to 2 MiB of each in one turn of the event loop, and applying has 2 ms of a turn: a member
 * whose clients send fast would take requests and finish hardly any. So whoever has sent a turn's worth waits for another turn, and TCP
 * slows its sender.
 */
export class Intake {
  readonly #socket: Pick<Socket, 'pause' | 'resume'>
  readonly #turns: Turns
  /** Since its last turn. */
  #bytes = 0
  #isHeld = false
  #isInLine = false

  /** `turns`: of all sockets together. */
  constructor(socket: Pick<Socket, 'pause' | 'resume'>, turns: Turns) {
    this.#socket = socket
    this.#turns = turns
  }

  took(bytes: number): void {
    if (this.#waitsForTurn) return
    this.#bytes += bytes
    if (this.#bytes >= TURN_BYTES) this.rest()
  }

  /** Nothing is read before its next turn. `first`: what is left of that which was read already; it may rest again. */
  rest(first?: () => void): void {
    this.#bytes = TURN_BYTES
    this.#socket.pause()
    void this.#turns.next().then(() => {
      this.#bytes = 0
      first?.()
      this.#resume()
    })
  }

  /** Nothing is read before the budget has time for `first`, which takes what was read already. That may stand in line again. */
  standInLine(budget: TurnBudget, first: () => void): void {
    this.#isInLine = true
    this.#socket.pause()
    budget.wait(() => {
      this.#isInLine = false
      first()
      this.#resume()
    })
  }

  /** Nothing is read until `release`: the client does not read its answers. */
  hold(): void {
    this.#isHeld = true
    this.#socket.pause()
  }

  release(): void {
    this.#isHeld = false
    this.#resume()
  }

  #resume(): void {
    if (!this.#isHeld && !this.#isInLine && !this.#waitsForTurn) this.#socket.resume()
  }

  get #waitsForTurn(): boolean {
    return this.#bytes >= TURN_BYTES
  }
}
