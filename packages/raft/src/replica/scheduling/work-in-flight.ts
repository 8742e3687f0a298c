import { invariant } from '@balsa/util/internal'

/** Counts a replica's asynchronous operations, so that a clean stop can wait for them before it closes the storage. */
export class WorkInFlight {
  #count = 0
  #waiting: (() => void)[] = []

  /** Counts `work` until it settles. The caller must handle its errors. */
  track(work: Promise<unknown>): void {
    this.began()
    work.then(this.ended, this.ended)
  }

  began(): void {
    this.#count++
  }

  readonly ended = (): void => {
    invariant(this.#count > 0, 'only work that has begun can end')
    if (--this.#count > 0 || this.#waiting.length === 0) return
    const waiting = this.#waiting
    this.#waiting = []
    for (const resolve of waiting) resolve()
  }

  async idle(): Promise<void> {
    while (this.#count > 0) await new Promise<void>((resolve) => this.#waiting.push(resolve))
  }
}
