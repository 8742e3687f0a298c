/**
 * Runs the pending migrations on a draft, and checks their result. They run before new fields are added, because a default in `initial`
 * is already in the newest form. If the state has skipped the release that added a field, a migration therefore finds it missing. The
 * checks make that an error instead of a wrong value. They find the cause of a value by running the migrations again on other input.
 */
import { outsideContext } from '@balsa/host/internal'
import { BalsaError, messageOf } from '@balsa/raft'
import type { CommandMachine } from './command-machine.js'
import type { BatchRecord } from './entries.js'
import { type Field, nameOf, nameOfField, objectAt } from './fields.js'
import { findFlaws, isNewState, SOUND, TEXT_FLAW } from './migration-checks.js'
import { type FieldPlan, NewFields } from './new-fields.js'
import { isDigits, type Program } from './program.js'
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

type Property = readonly [object: object, key: string, value: unknown]

export class MigrationRun {
  /** The reasons why the result may be wrong, each with a hint. */
  readonly doubts = new Map<string, string>()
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
    if (this.#hasSkipped === true && plan.added.size > 0) {
      const names = [...plan.added.keys()].map(nameOfField).join(', ')
      this.doubts.set(`the state has skipped a release, and got the newest default for ${names}`, 'Check whether that release had another.')
    }
    for (const field of plan.successors)
      this.doubts.set(
        `${nameOfField(field)} was added as another field left initial`,
        'If it is renamed or generated, it needs a migration.',
      )
    this.#requireValues(records)
    this.#requireDefined(records)
    this.#requireIndependence(records, plan)
    return { records, plan }
  }

  /** Undefined unless both the state's last program and this one count their releases. */
  get #hasSkipped(): boolean | undefined {
    const [from, to] = [this.#machine.data.schema?.version, this.#program.version]
    return typeof from === 'number' && typeof to === 'number' ? to > from + 1 : undefined
  }

  /** Fails, except for a program without `version`. That may be one for release 0.4.0, whose right result must not be refused. */
  #doubt(names: readonly string[], reason: string, advice: string): void {
    if (this.#program.version !== undefined) throw failed(names, reason, advice)
    this.doubts.set(`migration "${names.join('" or "')}" ran, but ${reason}`, `Check the state. ${advice.trim()}`)
  }

  #requireOrder(): void {
    const moved = this.#names.filter((name) => this.#program.migrations.get(name)?.isHoisted)
    if (moved.length === 0 || this.#names.every(isDigits)) return
    const advice = 'Pass the migrations as a Map, which keeps the written order. '
    this.#doubt(moved, 'its place among the others is unknown, because an object lists integer keys first', advice)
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

  /** Inspects what the migrations would make of a state with these properties. Returns undefined if they would throw. */
  #tryWith<Value>(properties: readonly Property[], inspect: (draft: Draft) => Value): Value | undefined {
    return this.#machine.withDraft((draft) => {
      for (const [object, key, value] of properties) draft.set(object, key, cloneState(value))
      try {
        for (const name of this.#names) this.#runOne(name, draft)
      } catch {
        return undefined
      }
      return inspect(draft)
    })
  }

  /** Null in place of each missing property. It passes tests such as `??` in the same way, but what is computed from it differs. */
  get #nulls(): Property[] {
    return [...this.#missed].flatMap(([object, keys]) =>
      [...keys].filter((key) => !Object.hasOwn(object, key)).map((key): Property => [object, key, null]),
    )
  }

  #runOne(name: string, draft: Draft, observer?: Observer): Changes {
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
    if (observer !== undefined && !hasChanged && Object.keys(detached).some((key) => Object.hasOwn(initial, key))) {
      this.doubts.set(`migration "${name}" changed nothing, and what it returned was ignored`, 'Change its argument in place.')
    }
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

  /** Refuses flawed values that null in place of a missing property makes sound. Others may be intended, and are only reported. */
  #requireValues(records: readonly BatchRecord[]): void {
    const written = findFlaws(records.map(({ changes }) => newValuesOf(changes)))
    if (this.#unknownReads.length === 0) written.delete(TEXT_FLAW)
    if (written.size === 0) return
    const flawsIn = ({ contentsOf }: Draft) => findFlaws(this.#state, contentsOf)
    const [before, intended, after] = [findFlaws(this.#state), findFlaws(this.#machine.initial), this.#after(records, flawsIn)]
    const withNulls = this.#tryWith(this.#nulls, ({ contentsOf }) => findFlaws(this.#state, contentsOf, true))
    // Random text can contain "NaN", but hardly twice in one place.
    const repeated = written.has(TEXT_FLAW) ? this.#tryWith([], flawsIn) : undefined
    const isWrong = (flaw: string, place: string): boolean | undefined =>
      withNulls?.get(SOUND)?.has(place) && (flaw !== TEXT_FLAW || repeated?.get(flaw)?.has(place))
    for (const [flaw, places] of after) {
      if (!written.has(flaw) || places.size <= (before.get(flaw)?.size ?? 0)) continue
      const fresh = [...places].filter((each) => !before.get(flaw)?.has(each) && !intended.get(flaw)?.has(each))
      const wrong = fresh.find((place) => isWrong(flaw, place))
      if (wrong !== undefined) throw this.#failed(`it would store ${flaw} in ${wrong}`)
      if ((flaw !== TEXT_FLAW || withNulls === undefined) && fresh.length > 0)
        this.doubts.set(`a migration stored ${flaw} in ${fresh[0]}`, 'Check the state.')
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
    const fresh = this.#after(records, undefinedIn).filter((each) => !before.has(each))
    const intended = fresh.length === 0 ? [] : this.#tryWith(this.#nulls, undefinedIn)
    const field = fresh.find((each) => !intended?.includes(each))
    if (field !== undefined) throw this.#failed(`it would store undefined in ${nameOfField(field)}`)
  }

  /** If the migrations looked for new fields and did not set them, runs them again with those fields, and requires the same result. */
  #requireIndependence(records: readonly BatchRecord[], { added }: FieldPlan): void {
    const hasSkipped = this.#hasSkipped
    const used = [...added].filter(([{ key }, object]) => this.#missed.get(object)?.has(key) || (hasSkipped && this.#listed.has(object)))
    if (used.length === 0 || hasSkipped === false) return
    const fields = used.map(([{ key, value }, object]): Property => [object, key, value])
    const encode = (draft: Draft): Uint8Array => {
      for (const [object, key] of fields) if (draft.has(object, key)) draft.delete(object, key)
      return encodeWith(this.#state, { contentsOf: draft.contentsOf })
    }
    const result = this.#after(records, encode)
    const isSame = (draft: Draft): boolean => Buffer.compare(encode(draft), result) === 0
    if (this.#tryWith(fields, isSame) === true) return
    const names = used.map(([field]) => nameOfField(field)).join(', ')
    this.#doubt(this.#names, `its result depends on ${names}, which the state lacks, or differs with each run`, MISSING_HINT)
  }
}
