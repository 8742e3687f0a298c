import { isErrorNamed } from '@balsa/raft/internal'

/** The error for a failed invariant. */
export class Violation extends Error {
  /** Makes `instanceof` also match a Violation from another copy of Balsa. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return Function.prototype[Symbol.hasInstance].call(this, value) || (this === Violation && isErrorNamed(value, 'Violation', 'invariant'))
  }

  readonly invariant: string

  constructor(invariant: string, message: string) {
    super(`${invariant}: ${message}`)
    this.name = 'Violation'
    this.invariant = invariant
  }
}

/** Converts any thrown value to an Error. */
export const asError = (thrown: unknown): Error => (thrown instanceof Error ? thrown : new Error(String(thrown)))
