/** Keeps commands from computing with a field of `initial` that was withheld, or that has changed its type without a migration. */
import { cloneState, decodeValue, encodeWith } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { decodeCall, type EncodedCall } from './call-entry.js'
import type { CommandMachine } from './command-machine.js'
import type { CallEntry, Schema } from './entries.js'
import { type Field, findField, nameOfField, objectAt, typeOf } from './fields.js'
import { differs, findFlaws, UNDEFINED } from './flaws.js'
import { type Ran, refused } from './results.js'
import { hasFormerType } from './schema.js'
import { applyChanges, type Changes, operationsOf } from './state/changes.js'
import type { Draft } from './state/draft.js'
import { DIRECT, type Editor } from './state/editor.js'
import type { Observer } from './state/views.js'
import { type TimerChange, timerSetBy } from './timers/timer-table.js'

/** A field that needs a migration, with the object of the state that has or lacks it. */
export interface UnfitField {
  readonly field: Field
  readonly object: object
  /** The type of the stored value. Undefined if the field is missing. */
  readonly storedType: string | undefined
}

const kindOf = (type: string): string => `${/^[AO]/.test(type) ? 'an' : 'a'} ${type}`

export const describeUnfit = ({ field, storedType }: UnfitField): string =>
  storedType === undefined
    ? `${nameOfField(field)} was not added from initial`
    : `${nameOfField(field)} is ${kindOf(storedType)} in the state, but ${kindOf(typeOf(field.value))} in initial`

export const migrationFor = ({ field, storedType }: UnfitField): string =>
  `Deploy a migration that ${storedType === undefined ? 'sets' : 'converts'} it: ` +
  `migrations: { NAME(state) { ${nameOfField(field)} ${storedType === undefined ? '??=' : '='} ... } }.`

export class FieldGuard {
  readonly schema: Schema
  readonly #withheld: ReadonlySet<string>
  /** The fields that may need a migration. A command that assigns one mends it. */
  readonly #suspects: readonly Field[]
  readonly #keys: ReadonlySet<unknown>
  readonly #checksTypes: boolean
  #mayHaveMended = false

  /** A program that lacks a compatible migration does not check types, because that migration may have changed one. */
  constructor(fields: readonly Field[], schema: Schema, checksTypes: boolean) {
    this.schema = schema
    this.#checksTypes = checksTypes
    this.#withheld = new Set(schema.withheld)
    this.#suspects = fields.filter(({ id, value }) => this.#withheld.has(id) || (schema.types?.get(id) ?? typeOf(value)) !== typeOf(value))
    this.#keys = new Set(this.#suspects.map(({ key }) => key))
  }

  unfitIn(state: unknown, editor: Editor = DIRECT): UnfitField[] {
    return this.#suspects.flatMap((field): UnfitField[] => {
      const object = objectAt(state, field.parent, editor)
      if (object === null) return []
      if (!editor.has(object, field.key)) return this.#withheld.has(field.id) ? [{ field, object, storedType: undefined }] : []
      const stored = editor.get(object, field.key)
      return this.#checksTypes && hasFormerType(field, stored, this.schema.types?.get(field.id))
        ? [{ field, object, storedType: typeOf(stored) }]
        : []
    })
  }

  /** Like `machine.run`. A command may look for a missing field, if it creates it or does the same as with its default. */
  run(machine: CommandMachine, call: EncodedCall, entry: CallEntry, draft: Draft, observer?: Observer): Ran {
    if (this.#suspects.length === 0) return machine.run(entry, draft, observer)
    const read = new Map<Field, UnfitField>()
    const listed = new Set<object>()
    const ran = machine.run(entry, draft, {
      onRead: (object, key) => {
        observer?.onRead(object, key)
        for (const unfit of this.#keys.has(key) ? this.unfitIn(machine.data.state, draft) : [])
          if (unfit.object === object && unfit.field.key === key) read.set(unfit.field, unfit)
      },
      onList: (object) => listed.add(object),
      onWrite: (key) => {
        observer?.onWrite?.(key)
        this.#mayHaveMended ||= this.#suspects.some((field) => field.key === key || field.parent.some((each) => each === key))
      },
    })
    // A copy of an object lacks its missing fields too, and what the command reads from that copy is not observed.
    const copied = listed.size === 0 ? [] : this.unfitIn(machine.data.state, draft).filter(({ object }) => listed.has(object))
    if (copied.length > 0 && findFlaws(operationsOf(ran.changes)).some(({ kind }) => kind === 'NaN'))
      for (const unfit of copied) if (unfit.storedType === undefined) read.set(unfit.field, unfit)
    const used = [...read.values()]
    const unfit = used.find(({ storedType }) => storedType !== undefined) ?? used[0]
    if (unfit === undefined || (unfit.storedType === undefined && !dependsOn(used, ran, machine, call, draft))) return ran
    const [, name] = entry
    const error = new BalsaError('FEATURE_UNAVAILABLE', `cannot run command "${name}": ${describeUnfit(unfit)}`, {
      hint: migrationFor(unfit),
    })
    return refused(error)
  }

  /** Returns `schema` without the withheld fields that the last command has set, if any. A later command may then delete them. */
  schemaAfter(changes: Changes, state: object, draft: Draft, schema: Schema = this.schema): Schema | undefined {
    if (!this.#mayHaveMended) return undefined
    this.#mayHaveMended = false
    const { savepoint } = draft
    applyChanges(state, changes, draft)
    const mended = this.#suspects.flatMap(({ id }) => (this.#withheld.has(id) && findField(state, id, draft) !== null ? [id] : []))
    draft.rollBack(savepoint)
    return mended.length === 0 ? undefined : { ...schema, withheld: (schema.withheld ?? []).filter((id) => !mended.includes(id)) }
  }
}

function describeTimer(change: TimerChange): unknown {
  const timer = timerSetBy(change)
  return [change[0], timer && decodeCall(timer)]
}

/**
 * Whether a command has relied on missing fields. It has not if it created them without a flawed value. Otherwise it runs again with their
 * defaults, and its result, those fields and its other changes must be the same.
 */
function dependsOn(missing: readonly UnfitField[], ran: Ran, machine: CommandMachine, call: EncodedCall, draft: Draft): boolean {
  const state = machine.data.state as object
  const fields = missing.map(({ field }) => field)
  const { savepoint } = draft
  const outcomeOf = ({ result, changes }: Ran): unknown => {
    applyChanges(state, changes, draft)
    const values = missing.map(({ field: { key, value }, object }) => (draft.has(object, key) ? draft.get(object, key) : value))
    const stored = decodeValue(encodeWith(values, { contentsOf: draft.contentsOf }))
    draft.rollBack(savepoint)
    return [result.ok, decodeValue(result.value), stored, operationsOf(changes, fields), changes.timers?.map(describeTimer)]
  }
  applyChanges(state, ran.changes, draft)
  const hasCreated = missing.every(({ field, object }) => draft.get(object, field.key) !== undefined)
  draft.rollBack(savepoint)
  const first = outcomeOf(ran)
  if (hasCreated && findFlaws([first]).every(({ kind }) => kind === UNDEFINED)) return false
  for (const { field, object } of missing) draft.set(object, field.key, cloneState(field.value))
  const withDefaults = outcomeOf(machine.run(decodeCall(call), draft))
  return differs(first, withDefaults, outcomeOf(machine.run(decodeCall(call), draft)))
}
