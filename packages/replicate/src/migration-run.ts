/**
 * Runs the pending migrations on a draft, and checks their result. They see the old state: new fields are added after them, because a
 * default in `initial` is already in the newest form. A migration fails if it stores what it read from a field that is not there yet. To
 * find out where a value came from, the checks run the migrations again with null in place of that field.
 */
import { outsideContext } from '@balsa/host/internal'
import { cloneState, isObject, isRecord } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import type { CommandMachine } from './command-machine.js'
import type { BatchRecord, Schema } from './entries.js'
import { type Field, nameOf, nameOfField, objectAt, objectLacking } from './fields.js'
import { differs, findFlaws, type Flaw, nameOfFlaw, OtherRun, TEXT, UNDEFINED, UNDEFINED_KEY } from './flaws.js'
import { isNewState } from './returned-state.js'
import { type FieldPlan, NewFields } from './new-fields.js'
import { isDigits, type Program } from './program.js'
import { schemaFor } from './schema.js'
import { applyChanges, type Changes, operationsOf } from './state/changes.js'
import type { Draft } from './state/draft.js'
import type { InspectingCode } from './state/transaction.js'
import type { Observer } from './state/views.js'

const MISSING_HINT =
  'New fields of initial are added after the migrations. Set the field in the migration first, as in state.total ??= 0, ' +
  'or deploy the skipped releases in turn. '

function failed(names: readonly string[], reason: string, advice = '', cause?: unknown): BalsaError {
  const hint = `The state is unchanged. ${advice || 'Fix the migration. '}Then start this member again.`
  return new BalsaError('STATE_MACHINE_FAILED', `migration "${names.join('" or "')}" failed: ${reason}`, { cause, hint })
}

type Property = readonly [object: object, key: string, value: unknown]

interface NewFlaws {
  /** The flaws that neither the old state nor `initial` has in the same place. */
  readonly flaws: readonly Flaw[]
  /** The kinds of flaws that have become more, and so were not just moved. */
  readonly grown: ReadonlySet<string>
}

/** Whether the flaw is NaN or an invalid Date. The other kinds are also ordinary data. */
const isNumeric = ({ kind }: Flaw): boolean => ![TEXT, UNDEFINED, UNDEFINED_KEY].includes(kind)

export class MigrationRun {
  /** The IDs of the fields that the migrations have read, and whose type is therefore their concern. */
  readonly visited = new Set<string>()
  readonly #machine: CommandMachine
  readonly #program: Program
  readonly #names: readonly string[]
  readonly #fields: readonly Field[]
  readonly #state: object
  readonly #newFields: NewFields
  readonly #schema: Schema | undefined
  /** The properties that the migrations looked for in vain, and the objects whose keys they listed, each with the first that did. */
  readonly #missed = new Map<object, Map<string, string>>()
  readonly #listed = new Map<object, string>()

  constructor(machine: CommandMachine, program: Program, names: readonly string[], fields: readonly Field[]) {
    this.#machine = machine
    this.#program = program
    this.#names = names
    this.#fields = fields
    this.#state = machine.data.state as object
    this.#schema = machine.data.schema && schemaFor(machine.data.schema, program)
    this.#newFields = new NewFields(fields, this.#schema, this.#state)
  }

  /** Returns the migrations' records, and the plan for the fields after them. Throws STATE_MACHINE_FAILED. */
  run(): { readonly records: BatchRecord[]; readonly plan: FieldPlan } {
    this.#requireOrder()
    const { records, plan } = this.#machine.withDraft((draft) => ({ records: this.#runAll(draft), plan: this.#newFields.plan(draft) }))
    const found = this.#newFlaws(records)
    this.#requireFields(found.flaws, plan)
    this.#requireOtherProperties(found)
    this.#requireIndependence(records, plan)
    return { records, plan }
  }

  #requireOrder(): void {
    const moved = this.#names.filter((name) => this.#program.migrations.get(name)?.isHoisted)
    if (moved.length === 0 || this.#names.every(isDigits)) return
    const advice = 'Pass the migrations as a Map, which keeps the written order. '
    throw failed(moved, 'it may run out of order, because an object lists integer keys first', advice)
  }

  #runAll(draft: Draft): BatchRecord[] {
    const fieldsByObject = new Map<object | null, Map<unknown, string>>()
    for (const { id, parent, key } of this.#fields) {
      const object = objectAt(this.#state, parent)
      fieldsByObject.set(object, (fieldsByObject.get(object) ?? new Map<unknown, string>()).set(key, id))
    }
    return this.#names.map((migration) => {
      const observer: Observer = {
        onRead: (object, key) => {
          const id = fieldsByObject.get(object)?.get(key)
          if (id !== undefined) this.visited.add(id)
          if (typeof key !== 'string' || key in Object.prototype || draft.has(object, key) || !isRecord(object)) return
          const keys = this.#missed.get(object) ?? new Map<string, string>()
          this.#missed.set(object, keys.set(key, keys.get(key) ?? migration))
        },
        onList: (object) => this.#listed.set(object, this.#listed.get(object) ?? migration),
      }
      try {
        return { migration, changes: this.#runOne(migration, draft, observer) }
      } catch (cause) {
        throw this.#failed(messageOf(cause), [migration], cause)
      }
    })
  }

  /** Inspects what the migrations would make of a state with these properties. Returns undefined if they would throw. */
  #tryWith<Value>(properties: readonly Property[], inspect: (state: OtherRun, changes: Changes[]) => Value): Value | undefined {
    return this.#machine.withDraft((draft) => {
      for (const [object, key, value] of properties) draft.set(object, key, cloneState(value))
      let changes: Changes[]
      try {
        changes = this.#names.map((name) => this.#runOne(name, draft))
      } catch {
        return undefined
      }
      return inspect(new OtherRun(this.#state, draft.contentsOf), changes)
    })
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
    if (!hasChanged && Object.keys(detached).some((key) => Object.hasOwn(initial, key))) {
      throw new Error(
        'it changed nothing, and returned an object with fields of the state. Change its argument in place, and return nothing',
      )
    }
    return changes
  }

  /** The properties that the migrations read, and that neither the state nor a recorded `initial` has. */
  get #unknownReads(): string[] {
    const paths = [...this.#missed].flatMap(([object, keys]) => [...keys.keys()].map((key) => this.#newFields.unknownPath(object, key)))
    return paths.filter((path) => path !== undefined).map(nameOf)
  }

  #failed(reason: string, names = this.#names, cause?: unknown): BalsaError {
    const reads = this.#unknownReads.slice(0, 5).join(', ')
    return failed(names, reason + (reads && `; it read ${reads}, which the state lacks`), reads && MISSING_HINT, cause)
  }

  /** Fails if the migrations store what they read from a field of `initial` that is not there yet. */
  #requireFields(flaws: readonly Flaw[], plan: FieldPlan): void {
    for (const [field, object] of this.#notThereYet(plan)) {
      const migration = this.#missed.get(object)?.get(field.key)
      if (migration === undefined || flaws.length === 0) continue
      // `?.` gives undefined for null too, so an object is also tried with its default.
      const isCopy = (state: OtherRun): Flaw | undefined => flaws.find((each) => each.kind === UNDEFINED && state.hasValueFor(each))
      const flaw =
        this.#causedBy([[object, field.key, null]], flaws) ??
        (isObject(field.value) ? this.#tryWith([[object, field.key, field.value]], isCopy) : undefined)
      if (flaw === undefined) continue
      const reason = `it would store ${flaw.kind} in ${nameOfFlaw(flaw)}; it read ${nameOfField(field)}, which the state lacks`
      throw failed([migration], reason, MISSING_HINT)
    }
  }

  /**
   * Fails if the migrations store a new NaN or invalid Date, or anything that they read from a field that only a skipped release may have
   * had. Any other missing property is optional data, which a migration may copy.
   */
  #requireOtherProperties({ flaws, grown }: NewFlaws): void {
    const nulls = [...this.#missed].flatMap(([object, keys]) =>
      [...keys.keys()].filter((key) => !Object.hasOwn(object, key)).map((key): Property => [object, key, null]),
    )
    const unknown = nulls.filter(([object, key]) => this.#newFields.unknownPath(object, key) !== undefined)
    const numeric = flaws.filter(isNumeric)
    const wrong = this.#causedBy(nulls, numeric) ?? this.#causedBy(unknown, flaws)
    if (wrong !== undefined) throw this.#failed(`it would store ${wrong.kind} in ${nameOfFlaw(wrong)}`)
    const added = numeric.find(({ kind }) => grown.has(kind))
    const advice = 'Correct the computation, or store null where there is no value. '
    if (added !== undefined) throw failed(this.#names, `it would store ${added.kind} in ${nameOfFlaw(added)}`, advice)
  }

  #newFlaws(records: readonly BatchRecord[]): NewFlaws {
    const written = findFlaws(records.map(({ changes }) => operationsOf(changes)))
    if (!written.some((flaw) => this.#missed.size > 0 || isNumeric(flaw))) return { flaws: [], grown: new Set() }
    const before = findFlaws(this.#state)
    const after = this.#machine.withDraft((draft) => {
      for (const { changes } of records) applyChanges(this.#state, changes, draft)
      return findFlaws(this.#state, draft.contentsOf)
    })
    const textOf = (flaw: Flaw): string => `${flaw.kind} ${nameOfFlaw(flaw)}`
    const known = new Set([...before, ...findFlaws(this.#machine.initial)].map(textOf))
    const count = (flaws: readonly Flaw[], kind: string): number => flaws.filter((flaw) => flaw.kind === kind).length
    const kinds = [...new Set(after.map(({ kind }) => kind))]
    return {
      flaws: after.filter((flaw) => !known.has(textOf(flaw))),
      grown: new Set(kinds.filter((kind) => count(after, kind) > count(before, kind))),
    }
  }

  /** Returns the fields of `initial` that the old state has never had, each with the object that lacks it. */
  #notThereYet({ added }: FieldPlan): Map<Field, object> {
    const [known, withheld] = [new Set(this.#schema?.fields), new Set(this.#schema?.withheld)]
    const lacking = new Map(added)
    for (const field of this.#fields) {
      const object = objectLacking(field, this.#state)
      if (object !== null && (!known.has(field.id) || withheld.has(field.id))) lacking.set(field, object)
    }
    return lacking
  }

  /** Returns a flaw that came from these properties. Null passes tests such as `??` as a missing value does, but computes differently. */
  #causedBy(nulls: readonly Property[], flaws: readonly Flaw[]): Flaw | undefined {
    if (nulls.length === 0 || flaws.length === 0) return undefined
    const caused = this.#tryWith(nulls, (state) => flaws.filter((flaw) => state.hasNullFor(flaw))) ?? []
    // Random text can contain "NaN", but hardly twice in one place.
    const repeated = (): Flaw | undefined => this.#tryWith([], (state) => caused.find((flaw) => state.has(flaw)))
    return caused.find(({ kind }) => kind !== TEXT) ?? (caused.length === 0 ? undefined : repeated())
  }

  /** Fails if the migrations would have done something else if the new fields had been there, as after a skipped release. */
  #requireIndependence(records: readonly BatchRecord[], { added, withheld }: FieldPlan): void {
    const readerOf = ([{ key }, object]: readonly [Field, object]): string | undefined =>
      this.#missed.get(object)?.get(key) ?? this.#listed.get(object)
    const lacking = [...added, ...withheld].filter(([{ key }, object]) => !Object.hasOwn(object, key))
    const used = lacking.filter((each) => readerOf(each) !== undefined)
    if (used.length === 0) return
    const fields = used.map(([field]) => field)
    const outcomeOf = (changes: readonly Changes[]): unknown => changes.map((each) => operationsOf(each, fields))
    const outcomeWith = (properties: readonly Property[]): unknown => this.#tryWith(properties, (_, changes) => outcomeOf(changes))
    const withDefaults = outcomeWith(used.map(([{ key, value }, object]): Property => [object, key, value]))
    if (!differs(outcomeOf(records.map(({ changes }) => changes)), withDefaults, outcomeWith([]))) return
    const readers = new Set(used.flatMap((each) => readerOf(each) ?? []))
    throw failed([...readers], `its result depends on ${fields.map(nameOfField).join(', ')}, which the state lacks`, MISSING_HINT)
  }
}
