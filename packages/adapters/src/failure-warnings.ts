import { messageOf } from '@balsa/util/internal'

/** Reports failed calls whose promise a library or an application usually drops. An outage gives one warning, not one for each request. */
export class FailureWarnings {
  readonly #subject: string
  #isFailing = false

  constructor(subject: string) {
    this.#subject = subject
  }

  /** Resolves when `call` has ended. A rejection of `call` then counts as handled. */
  async watch(call: Promise<unknown>): Promise<void> {
    try {
      await call
      this.#isFailing = false
    } catch (error) {
      if (!this.#isFailing) process.emitWarning(`${this.#subject} failed: ${messageOf(error)}`, 'BalsaWarning')
      this.#isFailing = true
    }
  }
}
