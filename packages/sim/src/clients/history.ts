import type { Operation } from '../checker/model.js'
import type { RegisterInput, RegisterOutput } from '../checker/register.js'

interface Open {
  readonly process: number
  readonly key: string
  readonly input: RegisterInput
  readonly calledAt: number
  readonly calledMs: number
}

export type Outcome = 'ok' | 'fail' | 'unknown'

/** The clients' calls and their outcomes, in the order that they happened. */
export class History {
  readonly operations: Operation<RegisterInput, RegisterOutput>[] = []
  readonly counts = { ok: 0, fail: 0, unknown: 0 }
  #position = 0
  readonly #open = new Set<Open>()

  get pending(): number {
    return this.#open.size
  }

  invoke(process: number, key: string, input: RegisterInput, nowMs: number): Open {
    const open = { process, key, input, calledAt: this.#position++, calledMs: nowMs }
    this.#open.add(open)
    return open
  }

  /** Records a call's outcome. `output` is null if the outcome is unknown. Failed calls are left out of the history. */
  complete(open: Open, outcome: Outcome, output: RegisterOutput | null, nowMs: number): void {
    this.#open.delete(open)
    this.counts[outcome]++
    if (outcome === 'fail') return
    // A read with an unknown result constrains nothing.
    if (outcome === 'unknown' && open.input.f === 'get') return
    const returnedAt = outcome === 'ok' ? this.#position++ : Infinity
    const { process, key, input, calledAt, calledMs } = open
    this.operations.push({ process, key, input, calledAt, calledMs, output, returnedAt, returnedMs: outcome === 'ok' ? nowMs : Infinity })
  }

  /** Records all pending calls as having an unknown outcome. */
  abandon(): void {
    for (const open of [...this.#open]) this.complete(open, 'unknown', null, 0)
  }
}
