/** Keeps commands from computing with a field of `initial` that was withheld, or that has changed its type without a migration. */
import { BalsaError } from '@balsa/raft'
import type { SessionCommand } from '@balsa/raft/internal'
import type { CommandMachine } from './command-machine.js'
import type { CallEntry, Schema } from './entries.js'
import { type Field, nameOfField, objectAt, typeOf } from './fields.js'
import { differs } from './flaws.js'
import { type CommandResult, failure } from './results.js'
import { hasFormerType } from './schema.js'
import { applyChanges, type Changes, NO_CHANGES, operationsOf } from './state/changes.js'
import type { Draft } from './state/draft.js'
import { DIRECT, type Editor } from './state/editor.js'
import type { Observer } from './state/views.js'
import { cloneState, decodeValue, encodeWith } from './values.js'

interface Ran {
  readonly result: CommandResult
  readonly changes: Changes
}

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

  /** Like `machine.run`. A command may look for a missing field, if it does the same as with that field's default. */
  run(machine: CommandMachine, call: SessionCommand, draft: Draft, observer?: Observer): Ran {
    if (this.#suspects.length === 0) return machine.run(call, draft, observer)
    const read = new Map<Field, UnfitField>()
    const ran = machine.run(call, draft, {
      onRead: (object, key) => {
        observer?.onRead(object, key)
        for (const unfit of this.#keys.has(key) ? this.unfitIn(machine.data.state, draft) : [])
          if (unfit.object === object && unfit.field.key === key) read.set(unfit.field, unfit)
      },
      onWrite: (key) => observer?.onWrite?.(key),
    })
    const used = [...read.values()]
    const unfit = used.find(({ storedType }) => storedType !== undefined) ?? used[0]
    if (unfit === undefined || (unfit.storedType === undefined && !dependsOn(used, ran, machine, call, draft))) return ran
    const [, name] = decodeValue(call.command) as CallEntry
    const error = new BalsaError('FEATURE_UNAVAILABLE', `cannot run command "${name}": ${describeUnfit(unfit)}`, {
      hint: migrationFor(unfit),
    })
    return { result: failure(error), changes: NO_CHANGES }
  }
}

/** Runs the command again with the defaults of the missing fields, and compares its result, those fields and its other changes. */
function dependsOn(missing: readonly UnfitField[], ran: Ran, machine: CommandMachine, call: SessionCommand, draft: Draft): boolean {
  const state = machine.data.state as object
  const fields = missing.map(({ field }) => field)
  const { savepoint } = draft
  const outcomeOf = ({ result, changes }: Ran): unknown => {
    applyChanges(state, changes, draft)
    const values = missing.map(({ field: { key, value }, object }) => (draft.has(object, key) ? draft.get(object, key) : value))
    const stored = decodeValue(encodeWith(values, { contentsOf: draft.contentsOf }))
    draft.rollBack(savepoint)
    return [result.ok, decodeValue(result.value), stored, operationsOf(changes, fields)]
  }
  const first = outcomeOf(ran)
  for (const { field, object } of missing) draft.set(object, field.key, cloneState(field.value))
  const withDefaults = outcomeOf(machine.run(call, draft))
  return differs(first, withDefaults, outcomeOf(machine.run(call, draft)))
}
