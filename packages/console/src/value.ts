/** An observable value. */
export class Value<T> {
  readonly #listeners = new Set<(value: T) => void>()
  #current: T

  constructor(initial: T) {
    this.#current = initial
  }

  get current(): T {
    return this.#current
  }

  set(value: T): void {
    if (Object.is(value, this.#current)) return
    this.#current = value
    for (const listener of this.#listeners) listener(value)
  }

  /** Calls `listener` now, and after every change. */
  watch(listener: (value: T) => void): void {
    this.onChange(listener)
    listener(this.#current)
  }

  onChange(listener: (value: T) => void): void {
    this.#listeners.add(listener)
  }
}
