/**
 * Keyv awaits its serializer before it calls the adapter's `set`, so a `get` that the application makes just after a `set` arrives first.
 * Keyv 6 also delays `deleteMany`. A read is therefore repeated, once, if such a write of one of its keys arrives while it is in flight.
 */
export class EarlyReads {
  readonly #byKey = new Map<string, Set<{ isEarly: boolean }>>()

  async run<Result>(keys: readonly string[], read: () => Promise<Result>): Promise<Result> {
    const state = { isEarly: false }
    for (const key of keys) this.#byKey.set(key, (this.#byKey.get(key) ?? new Set()).add(state))
    try {
      const result = await read()
      return state.isEarly ? await read() : result
    } finally {
      for (const key of keys) {
        const reads = this.#byKey.get(key)
        reads?.delete(state)
        if (reads?.size === 0) this.#byKey.delete(key)
      }
    }
  }

  noteWrite(key: string): void {
    for (const state of this.#byKey.get(key) ?? []) state.isEarly = true
    this.#byKey.delete(key)
  }
}
