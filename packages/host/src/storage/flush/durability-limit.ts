/** Nothing above this index may become durable in the data file: the log does not have it yet. */
export class DurabilityLimit {
  #index = Number.POSITIVE_INFINITY
  readonly #waiting: (() => void)[] = []

  get index(): number {
    return this.#index
  }

  set(index: number): void {
    this.#index = index
    this.wake()
  }

  /** Those who wait look again whether they still want to. */
  wake(): void {
    for (const wake of this.#waiting.splice(0)) wake()
  }

  /** Resolves when it has come to `index`, or that is not wanted any more. */
  async reach(index: number, isWanted: () => boolean): Promise<void> {
    while (index > this.#index && isWanted()) await new Promise<void>((resolve) => this.#waiting.push(resolve))
  }
}
