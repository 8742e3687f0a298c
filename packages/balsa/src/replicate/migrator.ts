/**
 * Migrates the state to this member's program in steps: first the program's migrations, then the new fields of its `initial`.
 *
 * From cluster version 4, the state has a `Schema`, which records its migrations and fields. Writing the first schema raises the cluster to
 * that version. Each step is a batch that includes the whole next schema. A batch takes effect only at the state version that it was
 * computed on, so a field is added only once.
 */
import { BalsaError, messageOf } from '@balsa/raft'
import { hasRule } from '@balsa/raft/internal'
import type { BatchRecord, Schema } from './entries.js'
import { addFields, type Field, fieldsOf, missingFields, restoreBuffers } from './fields.js'
import type { MemberContext } from './member-context.js'
import { type Changes, NO_CHANGES } from './state/changes.js'
import type { InspectingCode } from './state/transaction.js'
import { decodeValue, isObject, isRecord } from './values.js'

export interface Step {
  readonly records: readonly BatchRecord[]
  /** Logs what the step did, once it has taken effect. */
  report(): void
}

const union = (a: readonly string[], b: readonly string[]): string[] => [...new Set([...a, ...b])]

export class Migrator {
  readonly #context: MemberContext
  readonly #fields: readonly Field[]
  /** The last schema that had all of this program's migrations and fields. It need not be checked again. */
  #covering: Schema | undefined

  constructor(context: MemberContext) {
    this.#context = context
    this.#fields = fieldsOf(context.machine().initial)
  }

  /** The name of a migration that the state requires and this program lacks, if any. If so, the member runs no commands or migrations. */
  get lacking(): string | undefined {
    const { machine, program } = this.#context
    return machine().data.schema?.required.find((name) => !program.migrations.has(name))
  }

  get hasStep(): boolean {
    return this.lacking === undefined && (this.#nextMigration !== undefined || this.#isSchemaOutdated)
  }

  get isFirstSchemaNext(): boolean {
    return this.#context.machine().data.schema === undefined && this.#nextMigration === undefined
  }

  get #nextMigration(): string | undefined {
    const { migrated } = this.#context.machine().data
    for (const name of this.#context.program.migrations.keys()) if (!migrated.includes(name)) return name
    return undefined
  }

  get #isSchemaOutdated(): boolean {
    const { schema, migrated } = this.#context.machine().data
    if (schema === undefined) return this.#context.allMembersHave('guardedCommands')
    if (schema === this.#covering) return false
    const isCovered = this.#required(migrated).length === schema.required.length && schema.fields !== null && this.#newFields.length === 0
    if (isCovered) this.#covering = schema
    return !isCovered
  }

  get #newFields(): Field[] {
    const known = new Set(this.#context.machine().data.schema?.fields)
    return this.#fields.filter(({ id }) => !known.has(id))
  }

  #required(migrated: readonly string[]): string[] {
    const { program, machine } = this.#context
    const incompatible = migrated.filter((name) => program.migrations.get(name)?.compatible === false)
    return union(machine().data.schema?.required ?? [], incompatible)
  }

  /** Computes the next step. Throws STATE_MACHINE_FAILED if a migration fails. */
  nextStep(): Step {
    const migration = this.#nextMigration
    return migration === undefined ? this.#fieldStep() : this.#migrationStep(migration)
  }

  /** Logs the fields of `initial` that the state lacks. They are not added: without a schema, a command may have deleted them. */
  warnOfMissingFields(): void {
    const { machine, ports } = this.#context
    const fields = missingFields(this.#fields, machine().data.state)
    if (fields.length === 0) return
    ports.logger.error(
      { fields },
      'initial has fields that the stored state lacks; unless commands deleted them, add them with a migration',
    )
  }

  #fieldStep(): Step {
    const { machine, program, ports } = this.#context
    const { schema, migrated, state } = machine().data
    const known = schema?.fields ?? null
    const fresh = this.#newFields
    const ids = fresh.map(({ id }) => id)
    const next = { required: this.#required(migrated), fields: union(known ?? [], ids) }
    if (known === null) {
      const changes = this.#run('initial', (view) => restoreBuffers(machine().initial, view), true)
      return { records: [{ schema: next, changes }], report: () => this.warnOfMissingFields() }
    }
    const fields = missingFields(fresh, state)
    const changes = this.#run('initial', (view) => addFields(fresh, decodeValue(program.exactInitial), view))
    const report = (): void => {
      if (fields.length > 0) ports.logger.info({ fields }, 'fields added from initial')
    }
    return { records: [{ schema: next, changes }], report }
  }

  #migrationStep(migration: string): Step {
    const context = this.#context
    const { schema, migrated } = context.machine().data
    const records: BatchRecord[] = [{ migration, changes: this.#runMigration(migration) }]
    if (schema !== undefined || context.allMembersHave('guardedCommands')) {
      const own = new Set(this.#fields.map(({ id }) => id))
      // After an incompatible migration, older programs cannot run. So forget the fields that only they had: the names become reusable.
      const isKept = (id: string): boolean => own.has(id) || context.program.migrations.get(migration)?.compatible === true
      const next = { required: this.#required([...migrated, migration]), fields: schema?.fields?.filter(isKept) ?? null }
      records.push({ schema: next, changes: NO_CHANGES })
    }
    const isUnguarded = records.length === 1 && hasRule(context.ownVersion, 'guardedCommands')
    const report = (): void => {
      context.ports.logger.info({ migration }, 'migration applied')
      if (!isUnguarded || context.program.migrations.get(migration)?.compatible === true) return
      context.ports.logger.error(
        { migration },
        'until all members support cluster version 4, those without this migration still run commands',
      )
    }
    return { records, report }
  }

  #runMigration(name: string): Changes {
    const { program, machine } = this.#context
    try {
      let detached: object | undefined
      const changes = this.#run(name, (view, isInState) => {
        const returned = program.migrations.get(name)?.run(view)
        if (returned instanceof Promise) return returned
        if (isObject(returned) && !isInState(returned)) detached = returned
        return undefined
      })
      if (detached !== undefined && isNewState(detached, machine().data.state as object, changes.operations.length > 0)) {
        throw new Error('it returned a new state. Change its argument in place instead, for example with Object.assign(state, next)')
      }
      return changes
    } catch (cause) {
      const hint = 'The migration changed nothing. Fix it and start this member again.'
      throw new BalsaError('STATE_MACHINE_FAILED', `migration "${name}" failed: ${messageOf(cause)}`, { cause, hint })
    }
  }

  #run(name: string, code: InspectingCode, keepsBuffers?: boolean): Changes {
    const machine = this.#context.machine()
    return machine.withDraft((draft) => machine.runCode(name, code, draft, keepsBuffers)).changes
  }
}

/** Whether a migration's return value looks like a replacement state, not an accidental result such as that of `map` or `splice`. */
function isNewState(returned: object, state: object, hasChanged: boolean): boolean {
  if (isRecord(state)) return isRecord(returned) && (!hasChanged || Object.keys(returned).some((key) => Object.hasOwn(state, key)))
  const isEmpty = (container: object): boolean => (container as unknown[])[Symbol.iterator]().next().done === true
  return !hasChanged && (isRecord(returned) || (Symbol.iterator in returned && !(isEmpty(state) && isEmpty(returned))))
}
