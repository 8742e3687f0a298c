/**
 * Runs the pending migrations on a draft, and checks their result. They run before new fields are added, because a default in `initial`
 * is already in the newest form. If the state has skipped the release that added a field, a migration therefore finds it missing. The
 * checks make that an error instead of a wrong value.
 */
import { outsideContext } from '@balsa/host/internal'
import { BalsaError, messageOf } from '@balsa/raft'
import type { CommandMachine } from './command-machine.js'
import type { BatchRecord } from './entries.js'
import { type Field, nameOf, nameOfField, objectAt } from './fields.js'
import { findFlaws, isNewState, TEXT_FLAW } from './migration-checks.js'
import { type FieldPlan, NewFields } from './new-fields.js'
import type { Program } from './program.js'
import { applyChanges, type Changes, newValuesOf } from './state/changes.js'
import type { Draft } from './state/draft.js'
import type { InspectingCode } from './state/transaction.js'
import type { Observer } from './state/views.js'
import { cloneState, encodeWith, isObject, isRecord } from './values.js'

const MISSING_HINT =
  'New fields of initial are added after the migrations. Set the field in the migration first, as in state.total ??= 0, ' +
  'or deploy the skipped releases in turn. '

function failed(names: readonly string[], reason: string, advice = '', cause?: unknown): BalsaError {
  const hint = `The state is unchanged. ${advice || 'Fix the migration. '}Then start this member again.`
  return new BalsaError('STATE_MACHINE_FAILED', `migration "${names.join('" or "')}" failed: ${reason}`, { cause, hint })
}

export class MigrationRun {
  /** The migrations that changed nothing, and returned an object with a field of `initial`. */
  readonly ineffective = new Set<string>()
  readonly #machine: CommandMachine
  readonly #program: Program
  readonly #names: readonly string[]
  readonly #fields: readonly Field[]
  readonly #state: object
  readonly #newFields: NewFields
  /** The properties that the migrations looked for in vain. */
  readonly #missed = new Map<object, Set<string>>()
  readonly #listed = new Set<object>()

  constructor(machine: CommandMachine, program: Program, names: readonly string[], fields: readonly Field[]) {
    this.#machine = machine
    this.#program = program
    this.#names = names
    this.#fields = fields
    this.#state = machine.data.state as object
    this.#newFields = new NewFields(fields, machine.data.schema, this.#state)
  }

  /** Returns the migrations' records, and the plan for the fields after them. Throws STATE_MACHINE_FAILED. */
  run(): { readonly records: BatchRecord[]; readonly plan: FieldPlan } {
    this.#requireOrder()
    const { records, plan } = this.#machine.withDraft((draft) => ({ records: this.#runAll(draft), plan: this.#newFields.plan(draft) }))
    this.#requireValues(records)
    this.#requireDefined(records)
    this.#requireIndependence(records, plan)
    return { records, plan }
  }

  #requireOrder(): void {
    const moved = this.#names.filter((name) => this.#program.migrations.get(name)?.isHoisted)
    if (moved.length === 0 || moved.length === this.#names.length) return
    const advice = 'Pass the migrations as a Map, which keeps the written order. '
    throw failed(moved, 'its place among the others is unknown, because an object lists integer keys first', advice)
  }

  #runAll(draft: Draft): BatchRecord[] {
    const observer: Observer = {
      onRead: (object, key) => {
        if (typeof key !== 'string' || key in Object.prototype || draft.has(object, key) || !isRecord(object)) return
        this.#missed.set(object, (this.#missed.get(object) ?? new Set<string>()).add(key))
      },
      onList: (object) => this.#listed.add(object),
    }
    return this.#names.map((migration) => {
      try {
        return { migration, changes: this.#runOne(migration, draft, observer) }
      } catch (cause) {
        throw this.#failed(messageOf(cause), [migration], cause)
      }
    })
  }

  #runOne(name: string, draft: Draft, observer: Observer): Changes {
    const { initial } = this.#machine
    let detached: object | undefined
    const code: InspectingCode = (view, isInState) => {
      const returned = outsideContext(() => this.#program.migrations.get(name)?.run(view))
      if (returned instanceof Promise) return returned
      if (isObject(returned) && !isInState(returned)) detached = returned
      return undefined
    }
    const { changes } = this.#machine.runCode(name, code, { draft, observer })
    applyChanges(this.#state, changes, draft)
    if (detached === undefined) return changes
    const hasChanged = changes.operations.length > 0
    if (isNewState(detached, draft.contentsOf(this.#state), initial, hasChanged)) {
      throw new Error('it returned a new state. Change its argument in place instead, for example with Object.assign(state, next)')
    }
    if (!hasChanged && Object.keys(detached).some((key) => Object.hasOwn(initial, key))) this.ineffective.add(name)
    return changes
  }

  /** The properties that the migrations read, and that neither the state nor a recorded `initial` has. */
  get #unknownReads(): string[] {
    const paths = [...this.#missed].flatMap(([object, keys]) => [...keys].map((key) => this.#newFields.unknownPath(object, key)))
    return paths.filter((path) => path !== undefined).map(nameOf)
  }

  #failed(reason: string, names = this.#names, cause?: unknown): BalsaError {
    const reads = this.#unknownReads.slice(0, 5).join(', ')
    return failed(names, reason + (reads && `; it read ${reads}, which the state lacks`), reads && MISSING_HINT, cause)
  }

  #after<Value>(records: readonly BatchRecord[], inspect: (draft: Draft) => Value): Value {
    return this.#machine.withDraft((draft) => {
      for (const { changes } of records) applyChanges(this.#state, changes, draft)
      return inspect(draft)
    })
  }

  /** Refuses new flawed values. Those that the state already holds may move, and `initial` shows where one is intended. */
  #requireValues(records: readonly BatchRecord[]): void {
    const written = findFlaws(records.map(({ changes }) => newValuesOf(changes)))
    if (this.#unknownReads.length === 0) written.delete(TEXT_FLAW)
    if (written.size === 0) return
    const [before, intended] = [findFlaws(this.#state), findFlaws(this.#machine.initial)]
    // Text with such words may be a copy of a user's.
    if (before.has(TEXT_FLAW)) written.delete(TEXT_FLAW)
    for (const [flaw, places] of this.#after(records, (draft) => findFlaws(this.#state, draft.contentsOf))) {
      if (!written.has(flaw) || places.size <= (before.get(flaw)?.size ?? 0)) continue
      const place = [...places].find((each) => !before.get(flaw)?.has(each) && !intended.get(flaw)?.has(each))
      if (place !== undefined) throw this.#failed(`it would store ${flaw} in ${place}`)
    }
  }

  /** Refuses the result of renaming a field that the state has never had. */
  #requireDefined(records: readonly BatchRecord[]): void {
    if (this.#unknownReads.length === 0) return
    const undefinedIn = (draft: Draft): Field[] =>
      this.#fields.filter(({ parent, key }) => {
        const object = objectAt(this.#state, parent, draft)
        return object !== null && draft.has(object, key) && draft.get(object, key) === undefined
      })
    const before = new Set(this.#after([], undefinedIn))
    const field = this.#after(records, undefinedIn).find((each) => !before.has(each))
    if (field !== undefined) throw this.#failed(`it would store undefined in ${nameOfField(field)}`)
  }

  /** If the migrations looked for new fields and did not set them, runs them again with those fields, and requires the same result. */
  #requireIndependence(records: readonly BatchRecord[], { added }: FieldPlan): void {
    const [from, to] = [this.#machine.data.schema?.version, this.#program.version]
    const hasSkipped = typeof from === 'number' && typeof to === 'number' && to > from + 1
    const used = [...added].filter(([{ key }, object]) => this.#missed.get(object)?.has(key) || (hasSkipped && this.#listed.has(object)))
    if (used.length === 0) return
    const encode = ({ contentsOf }: Draft): Uint8Array => encodeWith(this.#state, { contentsOf })
    const withFields = this.#machine.withDraft((draft) => {
      for (const [{ key, value }, object] of used) draft.set(object, key, cloneState(value))
      this.#runAll(draft)
      for (const [{ key }, object] of used) draft.delete(object, key)
      return encode(draft)
    })
    if (Buffer.compare(withFields, this.#after(records, encode)) === 0) return
    const names = used.map(([field]) => nameOfField(field)).join(', ')
    throw failed(this.#names, `its result depends on ${names}, which the state lacks`, MISSING_HINT)
  }
}
