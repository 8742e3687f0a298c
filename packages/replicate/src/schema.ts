/** Computes the `Schema` that a deploy records. */
import type { Schema } from './entries.js'
import { type Field, findField, idOf, typeOf } from './fields.js'
import type { FieldPlan } from './new-fields.js'
import type { Program } from './program.js'
import type { Editor } from './state/editor.js'

export interface Deploy {
  readonly program: Program
  readonly fields: readonly Field[]
  /** The migrations that the deploy has run. */
  readonly migrated: readonly string[]
  readonly plan: FieldPlan
  /** The IDs of the fields that the migrations have read. */
  readonly visited: ReadonlySet<string>
  readonly clusterVersion: number
  /** The state after the migrations, to be read through `editor`. */
  readonly state: object
  readonly editor: Editor
}

/** The recorded type of a field in which commands store several types. */
const ANY_TYPE = 'Any'

const union = (a: readonly string[], b: readonly string[]): string[] => [...new Set([...a, ...b])]

/** Whether the stored value has the type that an earlier `initial` gave the field, which now has another. Null fits every type. */
export function hasFormerType({ value }: Field, stored: unknown, formerType: string | undefined): boolean {
  return value !== null && stored !== null && typeOf(stored) !== typeOf(value) && typeOf(stored) === formerType
}

/** Returns the migrations that the state requires once this program is deployed. */
export function requiredWith({ required, optional = [] }: Schema, { migrations }: Program): string[] {
  return union(
    required,
    [...migrations].flatMap(([name, { compatible }]) => (compatible || optional.includes(name) ? [] : [name])),
  )
}

/** Returns the schema without the fields that this program's own migrations have removed. It may use their names again. */
export function schemaFor(schema: Schema, { migrations }: Program): Schema {
  const isFree = (id: string): boolean => {
    const migration = schema.removedBy?.get(id)
    return migration !== undefined && migrations.has(migration)
  }
  return schema.removedBy === undefined ? schema : { ...schema, fields: schema.fields?.filter((id) => !isFree(id)) ?? null }
}

export function nextSchema(last: Schema, deploy: Deploy): Schema {
  const { program, fields, migrated, plan, clusterVersion } = deploy
  // Once older programs cannot run, the names that the migrations removed become reusable.
  const retiresOldCode = migrated.some((name) => program.migrations.get(name)?.compatible === false)
  const kept = last.fields?.filter((id) => !(retiresOldCode && plan.removed.has(id))) ?? []
  const initial = new Map(fields.map(({ id, value }) => [id, typeOf(value)]))
  const known = union(kept, [...initial.keys()])
  const types = typesAfter(last, deploy, new Set(known))
  return {
    ...last,
    required: requiredWith(last, program),
    fields: known,
    initial,
    version: program.version,
    withheld: withheldAfter(last, deploy, types),
    clusterVersion,
    types,
    removedBy: removalsAfter(last, deploy, new Set(kept)),
  }
}

function typesAfter(
  last: Schema,
  { fields, migrated, plan, visited, state, editor }: Deploy,
  known: ReadonlySet<string>,
): Map<string, string> {
  const earlier = last.types ?? last.initial ?? new Map<string, string>()
  const types = new Map([...earlier].filter(([id]) => known.has(id)))
  for (const field of fields) {
    const found = findField(state, field.id, editor)
    const [own, former] = [typeOf(field.value), earlier.get(plan.earlierIds.get(field.id) ?? field.id)]
    const hasOwnAlready =
      migrated.length === 0 && former !== undefined && former !== 'Null' && former !== own && typeOf(found?.value) === own
    if (former === ANY_TYPE || hasOwnAlready) types.set(field.id, ANY_TYPE)
    else if (found !== null && hasFormerType(field, found.value, former) && !visited.has(field.id)) types.set(field.id, typeOf(found.value))
    else types.set(field.id, own)
  }
  return types
}

function withheldAfter(last: Schema, { fields, plan, state, editor }: Deploy, types: Schema['types']): string[] {
  const added = new Set([...plan.added.keys()].map(({ id }) => id))
  const withheld = new Set([...(last.withheld ?? []), ...plan.withheld.keys().map(({ id }) => id)])
  const retyped = new Set(fields.flatMap(({ id, value }) => ([typeOf(value), ANY_TYPE].includes(types?.get(id) ?? '') ? [] : [id])))
  // The fields inside such a field are withheld with it. Otherwise they would pass for deleted if a migration leaves one out.
  for (const { id, parent } of fields) {
    const parentId = idOf(parent)
    if (added.has(parentId)) added.add(id)
    else if (retyped.has(parentId) || (withheld.has(parentId) && findField(state, parentId, editor) === null)) withheld.add(id)
  }
  return [...withheld].filter((id) => !added.has(id) && findField(state, id, editor) === null)
}

function removalsAfter(last: Schema, { program, fields, migrated, plan }: Deploy, kept: ReadonlySet<string>): Map<string, string> {
  const removedBy = new Map(last.removedBy)
  const newest = migrated.at(-1)
  for (const id of plan.removed) if (newest !== undefined) removedBy.set(id, newest)
  const own = new Set(fields.map(({ id }) => id))
  return new Map([...removedBy].filter(([id, migration]) => kept.has(id) && !(own.has(id) && program.migrations.has(migration))))
}
