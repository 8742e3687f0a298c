/**
 * Brings the state to this member's program in one step: the pending migrations (migration-run.ts), then the new fields of `initial`
 * (new-fields.ts), then the `Schema` that records both. The step is one batch, so it takes effect once, and wholly or not at all.
 *
 * The state has a schema from cluster version 4. Writing a schema is also what raises the cluster version.
 */
import { isDeepStrictEqual } from 'node:util'
import { BalsaError } from '@balsa/raft'
import { hasRule, RULE_VERSIONS } from '@balsa/raft/internal'
import type { BatchRecord, Schema } from './entries.js'
import { addFields, type Field, fieldsOf, missingFields, nameOfField, restoreBuffers, typeOf } from './fields.js'
import { ForeignFields } from './foreign-fields.js'
import type { MemberContext } from './member-context.js'
import { MigrationRun } from './migration-run.js'
import { type FieldPlan, NewFields } from './new-fields.js'
import { applyChanges } from './state/changes.js'
import type { Draft } from './state/draft.js'

export interface Step {
  readonly records: readonly BatchRecord[]
  /** Call it once the step has taken effect. */
  report(): void
}

export const lackingMessage = (migration: string): string => `the state has had migration "${migration}", which this program lacks`
export const LACKING_HINT = 'Deploy code that has the migration. To undo it, keep its name in migrations and add one that reverts it.'
export const outdatedError = (migration: string): BalsaError =>
  new BalsaError('FEATURE_UNAVAILABLE', lackingMessage(migration), { hint: LACKING_HINT })
export const MISSING_FIELDS = 'initial has fields that the stored state lacks, and that may be deleted or replaced data'
export const MISSING_FIELDS_HINT = 'They were not added. Set them in a migration, or remove them from initial.'

const union = (a: readonly string[], b: readonly string[]): string[] => [...new Set([...a, ...b])]

export class Migrator {
  readonly #context: MemberContext
  readonly #fields: readonly Field[]
  readonly #types: ReadonlyMap<string, string>
  /** The fields and the migration that this member has reported. */
  readonly #reported = new Set<string>()
  /** The last schema that had all of this program's migrations and fields. It need not be checked again. */
  #covering: Schema | undefined
  /** The same for the state's list of migrations. */
  #complete: readonly string[] | undefined
  #reviewed: Schema | undefined
  #foreign: ForeignFields | undefined
  /** Whether a schema has named this program as the latest. That happens once per start, or different programs would take turns. */
  #isRecorded = false

  constructor(context: MemberContext) {
    this.#context = context
    this.#fields = fieldsOf(context.machine().initial)
    this.#types = new Map(this.#fields.map(({ id, value }) => [id, typeOf(value)]))
  }

  /** The name of a migration that the state requires and this program lacks, if any. If so, the member runs no commands or migrations. */
  get lacking(): string | undefined {
    const { machine, program } = this.#context
    return machine().data.schema?.required.find((name) => !program.migrations.has(name))
  }

  /** The migrations of this program that the state has not had. */
  get pending(): string[] {
    const { machine, program } = this.#context
    const { state, migrated } = machine().data
    if (state === null || migrated === this.#complete) return []
    const pending = [...program.migrations.keys()].filter((name) => !migrated.includes(name))
    if (pending.length === 0) this.#complete = migrated
    return pending
  }

  /** Why this program's readers must not see the state now, if so. NO_LEADER passes once the migrations have run. */
  get readRefusal(): BalsaError | undefined {
    const { lacking } = this
    const [next] = this.pending
    if (lacking !== undefined && (next !== undefined || this.#context.program.refuseWhenOutdated)) return outdatedError(lacking)
    if (next === undefined || this.#context.isHeldBack) return undefined
    return new BalsaError('NO_LEADER', `the state has not had migration "${next}" yet`)
  }

  /** The names of the fields that need a migration. */
  get withheld(): string[] {
    const { schema, state } = this.#context.machine().data
    const ids = new Set(schema?.withheld)
    return ids.size === 0
      ? []
      : missingFields(
          this.#fields.filter(({ id }) => ids.has(id)),
          state,
        )
  }

  get hasStep(): boolean {
    return this.lacking === undefined && (this.hasOwnStep || this.#nextClusterVersion !== undefined)
  }

  /** Whether this program has something to add. Otherwise a step only raises the cluster version, which any member can do. */
  get hasOwnStep(): boolean {
    const { schema } = this.#context.machine().data
    if (this.pending.length > 0) return true
    if (schema === undefined) return false
    this.#isRecorded ||= schema.version === this.#context.program.version && isDeepStrictEqual(schema.initial, this.#types)
    return !this.#isRecorded || !this.#covers(schema)
  }

  /** The observer for this member's commands, if other programs have fields that they could drop. */
  get foreignFields(): ForeignFields | undefined {
    const { schema } = this.#context.machine().data
    if (schema === undefined) return undefined
    if (this.#foreign?.schema !== schema) this.#foreign = new ForeignFields(this.#fields, schema)
    return this.#foreign.isEmpty ? undefined : this.#foreign
  }

  get #nextClusterVersion(): number | undefined {
    const context = this.#context
    const { clusterVersion } = context.machine()
    const rule = (['recordedInitial', 'guardedCommands'] as const).find(
      (each) => !hasRule(clusterVersion, each) && context.allMembersHave(each),
    )
    return rule && RULE_VERSIONS[rule]
  }

  #covers(schema: Schema): boolean {
    if (schema === this.#covering) return true
    const known = new Set(schema.fields)
    const hasFields = schema.fields !== null && this.#fields.every(({ id }) => known.has(id))
    if (hasFields && this.#required(schema).length === schema.required.length) this.#covering = schema
    return schema === this.#covering
  }

  #required({ required, optional = [] }: Schema): string[] {
    const incompatible = [...this.#context.program.migrations].filter(([name, { compatible }]) => !compatible && !optional.includes(name))
    return union(
      required,
      incompatible.map(([name]) => name),
    )
  }

  /** Adds the fields that the next step will add to a reader's draft. A read then need not wait for that step, which takes a quorum. */
  anticipate(draft: Draft): void {
    const { schema, state } = this.#context.machine().data
    if (schema === undefined || this.lacking !== undefined || this.#covers(schema) || this.pending.length > 0) return
    for (const [{ key, value }, object] of new NewFields(this.#fields, schema, state as object).plan(draft).added)
      draft.set(object, key, value)
  }

  /** Computes the next step. Throws STATE_MACHINE_FAILED if a migration fails. */
  nextStep(): Step {
    const { program, ports, ownVersion } = this.#context
    const machine = this.#context.machine()
    const { pending } = this
    const run = new MigrationRun(machine, program, pending, this.#fields)
    const { records, plan } = run.run()
    const clusterVersion = this.#nextClusterVersion ?? machine.clusterVersion
    const hasSchema = hasRule(clusterVersion, 'guardedCommands')
    const isFirst = (machine.data.schema?.fields ?? null) === null
    const added = [...plan.added.keys()]
    const incompatible = pending.filter((name) => program.migrations.get(name)?.compatible === false)
    if (hasSchema) {
      const { changes } = machine.withDraft((draft, state) => {
        for (const record of records) applyChanges(state, record.changes, draft)
        const code = (view: object): void => (isFirst ? restoreBuffers(machine.initial, view) : addFields(added, view))
        return machine.runCode('initial', code, { draft, keepsBuffers: true })
      })
      records.push({ schema: { ...this.#nextSchema(plan, incompatible.length > 0), clusterVersion }, changes })
    }
    const report = (): void => {
      const { logger } = ports
      this.#isRecorded ||= hasSchema
      for (const migration of pending) logger.info({ migration }, 'migration applied')
      for (const [doubt, hint] of run.doubts) logger.error({ hint }, doubt)
      if (added.length > 0) logger.info({ fields: added.map(nameOfField) }, 'fields added from initial')
      if (hasSchema && isFirst) this.warnOfMissingFields()
      for (const migration of !hasSchema && hasRule(ownVersion, 'guardedCommands') ? incompatible : []) {
        logger.error({ migration }, 'until all members support cluster version 4, those without this migration still run commands')
      }
    }
    return { records, report }
  }

  #nextSchema({ successors, withheld, removed }: FieldPlan, retiresOldCode: boolean): Schema {
    const { machine, program } = this.#context
    const { migrated, inInitial = [], schema } = machine().data
    const last: Schema = schema ?? { required: [], fields: null, optional: migrated.filter((name) => !inInitial.includes(name)) }
    // Once older programs cannot run, the names that the migrations removed become reusable.
    const kept = last.fields?.filter((id) => !(retiresOldCode && removed.has(id))) ?? []
    return {
      ...last,
      successors: successors.map(({ id }) => id),
      required: this.#required(last),
      fields: union(kept, [...this.#types.keys()]),
      initial: this.#types,
      version: program.version,
      withheld: union(
        last.withheld ?? [],
        withheld.map(({ id }) => id),
      ),
    }
  }

  /** Logs, once each, that this program is outdated and which fields need a migration. */
  review(): void {
    const { machine, ports } = this.#context
    if (this.#reviewed === machine().data.schema) return
    this.#reviewed = machine().data.schema
    const { lacking } = this
    if (lacking === undefined) return this.warnOfMissingFields(this.withheld)
    if (!this.#reported.has(lacking)) ports.logger.error({ hint: LACKING_HINT }, `${lackingMessage(lacking)}; this member is outdated`)
    this.#reported.add(lacking)
  }

  /** By default, logs all the fields that the state lacks. Without a schema, none of them is known to be new. */
  warnOfMissingFields(names = missingFields(this.#fields, this.#context.machine().data.state)): void {
    const fields = names.filter((name) => !this.#reported.has(name))
    for (const name of fields) this.#reported.add(name)
    if (fields.length > 0) this.#context.ports.logger.error({ fields, hint: MISSING_FIELDS_HINT }, MISSING_FIELDS)
  }
}
