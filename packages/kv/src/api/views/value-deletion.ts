/**
 * The deletion of a range through a JSON view, which deletes what the view lists and spares Balsa's own keys.
 *
 * The view lists `ann`, `bob` and `dan`, and `cy/_jobs/1/mail/job/7` lies between them. One transaction deletes the ranges from `ann` to
 * `bob` and from `dan` to `dan`, on the condition that no key has been created in them since the listing: it could be a new job. If the
 * condition fails, or there are too many ranges, the listed keys are deleted by name, in several transactions.
 */
import type { Compare, KeyRange, Txn, TxnOutcome } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { Budget, type MultiStepEnvironment } from '../calls/budget.js'
import { checkCall } from '../calls/call-options.js'
import { toKeyRange } from '../calls/selection.js'
import { guardedResult, guardedTxn, toKeyValue, unexpectedResponse } from '../calls/transactions.js'
import { reading, txnFootprint } from '../order/footprint.js'
import { turnOf } from '../order/turn-of.js'
import type { DeleteOptions, DeleteResult, KeyValue, Selection } from '../store-types.js'
import { isInternal, isInternalKey } from './internal-keys.js'
import type { KeyPrefix } from './key-prefix.js'

/** Half of the default limit on operations, which a nested transaction shares with the outer one. */
const MAX_RANGES = 64
const NO_END = new Uint8Array(0)

/** The application's keys. A run is a series of them without one of Balsa's in between. */
interface Listing {
  readonly runs: readonly (readonly Uint8Array[])[]
  readonly revision: number
}

export async function deleteValues(
  environment: MultiStepEnvironment,
  given: Selection,
  options: DeleteOptions,
  prefix: KeyPrefix | null,
): Promise<DeleteResult> {
  checkCall('delete', options)
  const { commands } = environment
  const { order } = commands
  commands.requireOpen('delete')
  const selection = prefix?.selection(given) ?? given
  const deletion = new ValueDeletion(environment, options, prefix)
  const footprint = txnFootprint(deletion.txnOf([toKeyRange(selection)], []))
  const ticket = order.enter('write', () => footprint)
  try {
    await turnOf(order, ticket, deletion.budget.limits())
    // The earlier writes have been sent, but the listing must show them.
    const listing = order.enterBefore(ticket, reading(footprint.writes))
    await turnOf(order, listing, deletion.budget.limits())
    const result = await deletion.run(selection)
    return prefix?.entries(result) ?? result
  } finally {
    order.leave(ticket)
  }
}

class ValueDeletion {
  readonly budget: Budget
  readonly #environment: MultiStepEnvironment
  readonly #options: DeleteOptions
  readonly #prefix: KeyPrefix | null
  readonly #entries: KeyValue[] = []
  #count = 0
  #revision = 0

  constructor(environment: MultiStepEnvironment, options: DeleteOptions, prefix: KeyPrefix | null) {
    this.#environment = environment
    this.#options = options
    this.#prefix = prefix
    this.budget = new Budget(environment, 'delete', options)
  }

  txnOf(ranges: readonly KeyRange[], compares: readonly Compare[]): Txn {
    const previous = this.#options.previous ?? false
    const success = ranges.map((range) => ({ type: 'delete', ...range, previous }) as const)
    return guardedTxn(null, this.#options, { type: 'txn', txn: { compares, success, failure: [] } })
  }

  async run(selection: Selection): Promise<DeleteResult> {
    const { runs, revision } = await this.#list(selection)
    const ranges = runs.map(rangeOf)
    const hasNoNewKey = ranges.map((range): Compare => ({ ...range, target: 'createRevision', result: 'less', operand: revision + 1 }))
    if (ranges.length > MAX_RANGES || !(await this.#send(ranges, hasNoNewKey))) await this.#deleteByName(runs.flat())
    return { deleted: this.#count > 0, count: this.#count, revision: this.#revision, previous: null, entries: this.#entries }
  }

  async #list(selection: Selection): Promise<Listing> {
    const runs: Uint8Array[][] = [[]]
    let revision = 0
    for await (const entry of this.#environment.store.entries(selection, { keysOnly: true, ...this.budget.inTurn() })) {
      revision ||= entry.revision
      if (!(isInternalKey(this.#inView(entry)) ?? (await this.#isInternalValue(entry)))) runs.at(-1)?.push(entry.key)
      else if (runs.at(-1)?.length !== 0) runs.push([])
    }
    return { runs: runs.filter((run) => run.length > 0), revision }
  }

  #inView(entry: KeyValue): KeyValue {
    return this.#prefix?.entry(entry) ?? entry
  }

  async #isInternalValue({ key }: KeyValue): Promise<boolean> {
    const entry = await this.#environment.store.get(key, this.budget.inTurn())
    return entry !== null && isInternal(this.#inView(entry))
  }

  async #deleteByName(keys: readonly Uint8Array[]): Promise<void> {
    try {
      for (let at = 0; at < keys.length; at += MAX_RANGES) {
        const named = keys.slice(at, at + MAX_RANGES).map((key) => ({ key, rangeEnd: NO_END }))
        await this.#send(named, [])
      }
    } catch (cause) {
      if (this.#count === 0) throw cause
      throw new BalsaError('OUTCOME_UNKNOWN', `delete failed after ${this.#count} of ${keys.length} keys`, {
        cause,
        hint: 'Repeat the call to delete the rest.',
      })
    }
  }

  /** Returns whether the conditions have held. */
  async #send(ranges: readonly KeyRange[], compares: readonly Compare[]): Promise<boolean> {
    const draft = { type: 'txn', stamp: null, txn: this.txnOf(ranges, compares) } as const
    const { outcome, revision } = await this.#environment.commands.write(
      'delete',
      this.budget.inTurn(),
      (result) => guardedResult(result, this.#options, false),
      () => draft,
    )
    if (outcome.type !== 'txn') throw unexpectedResponse(outcome.type)
    this.#record(outcome.outcome, revision)
    return outcome.outcome.succeeded
  }

  #record({ responses }: TxnOutcome, revision: number): void {
    this.#revision = revision
    for (const response of responses) {
      if (response.type !== 'delete') throw unexpectedResponse(response.type)
      this.#count += response.deleted
      for (const entry of response.previous) this.#entries.push(toKeyValue(entry, revision))
    }
  }
}

function rangeOf(run: readonly Uint8Array[]): KeyRange {
  const [key = NO_END] = run
  return { key, rangeEnd: run.length === 1 ? NO_END : Uint8Array.of(...(run.at(-1) ?? key), 0) }
}
