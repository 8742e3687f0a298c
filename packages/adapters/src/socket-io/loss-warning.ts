import { messageOf } from '@balsa/util/internal'

/** Warns of lost events, once until a message has been published again. */
export class LossWarning {
  #hasWarned = false

  published(): void {
    this.#hasWarned = false
  }

  warn(error: unknown): void {
    if (!this.#hasWarned) process.emitWarning(`Socket.IO may have lost events: ${messageOf(error)}`, 'BalsaWarning')
    this.#hasWarned = true
  }
}
