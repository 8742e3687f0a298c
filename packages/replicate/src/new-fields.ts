/** Decides, from what the schema records, which of the fields that the state lacks are new. */
import { isRecord } from '@balsa/node/internal'
import type { Schema } from './entries.js'
import { type Field, findField, idOf, objectAt, objectLacking, pathOf } from './fields.js'
import { wasUnrecorded } from './legacy/unrecorded-keys.js'
import { DIRECT, type Editor } from './state/editor.js'

export interface FieldPlan {
  /** The new fields, each with the object of the state that gets it. */
  readonly added: ReadonlyMap<Field, object>
  /** The fields that may be new, or may be data that was replaced or deleted. */
  readonly withheld: ReadonlyMap<Field, object>
  /** The IDs of the fields that the migrations removed. */
  readonly removed: ReadonlySet<string>
  /** The ID that each field had before the migrations, which may have moved its object. */
  readonly earlierIds: ReadonlyMap<string, string>
}

/** Create it before the migrations run, and call `plan` on their result. */
export class NewFields {
  readonly #fields: readonly Field[]
  readonly #schema: Schema | undefined
  readonly #state: object
  readonly #known: ReadonlySet<string>
  /** The values of the known and own fields before the migrations, by ID. */
  readonly #before = new Map<string, unknown>()
  /** The paths of those values that are objects. They identify an object that a migration has moved. */
  readonly #paths = new Map<object, readonly string[]>()

  constructor(fields: readonly Field[], schema: Schema | undefined, state: object) {
    this.#fields = fields
    this.#schema = schema
    this.#state = state
    this.#known = new Set(schema?.fields)
    for (const id of [idOf([]), ...this.#known, ...fields.map((field) => field.id)]) {
      const found = findField(state, id, DIRECT)
      if (found !== null) this.#before.set(id, found.value)
      if (isRecord(found?.value) && !this.#paths.has(found.value)) this.#paths.set(found.value, pathOf(id))
    }
  }

  /** Returns the path of a property that could be a field, and that no recorded `initial` has had. */
  unknownPath(object: object, key: string): readonly string[] | undefined {
    const parent = this.#paths.get(object)
    return parent === undefined || this.#known.has(idOf([...parent, key])) ? undefined : [...parent, key]
  }

  plan(editor: Editor): FieldPlan {
    const removed = new Set([...this.#before.keys()].filter((id) => findField(this.#state, id, editor) === null))
    const earlierIds = new Map(
      this.#fields.map((field) => [field.id, this.#earlierId(field, objectAt(this.#state, field.parent, editor) ?? {}) ?? field.id]),
    )
    const plan = { added: new Map<Field, object>(), withheld: new Map<Field, object>(), removed, earlierIds }
    // Without a record, a command may have deleted any field.
    if ((this.#schema?.fields ?? null) === null) return plan
    const hasFieldLeft = this.#hasFieldLeft(editor, earlierIds)
    const withheld = new Set(this.#schema?.withheld)
    for (const field of this.#fields) {
      const object = objectLacking(field, this.#state, editor)
      if (object === null) continue
      const id = this.#earlierId(field, object)
      // A command deleted the field, unless it has never been added.
      if (id !== null && this.#known.has(id) && !this.#before.has(id)) {
        if (withheld.has(id)) plan.withheld.set(field, object)
        continue
      }
      const isUnrecorded = this.#schema?.initial === undefined && pathOf(field.id).some(wasUnrecorded)
      if (id === null || this.#before.has(id) || isUnrecorded || hasFieldLeft) plan.withheld.set(field, object)
      else plan.added.set(field, object)
    }
    return plan
  }

  /** Returns the ID that a field of `object` had before the migrations, or null if they built the object from other data. */
  #earlierId({ id, parent, key }: Field, object: object): string | null {
    const before = this.#before.get(idOf(parent))
    const movedFrom = before === object ? undefined : this.#paths.get(object)
    if (movedFrom !== undefined) return idOf([...movedFrom, key])
    return isRecord(before) ? id : null
  }

  /**
   * Whether a field of the previous `initial` has left it, and no migration has removed it from the state. Any new field may then be that
   * one with another name, place or type.
   */
  #hasFieldLeft(editor: Editor, earlierIds: FieldPlan['earlierIds']): boolean {
    const own = new Set([...this.#fields.map(({ id }) => id), ...earlierIds.values()])
    const objects = new Set<unknown>(this.#fields.map(({ parent }) => objectAt(this.#state, parent, editor)))
    return [...(this.#schema?.initial?.keys() ?? this.#known)].some((id) => {
      // The schema forgets a field that one of this program's earlier migrations has removed.
      if (own.has(id) || !this.#known.has(id)) return false
      // No migration can remove what a command has deleted, and that must not return under another name.
      if (!this.#before.has(id) || findField(this.#state, id, editor) !== null) return true
      // A migration may have moved the field's object, and left the field in it.
      const parent = pathOf(id)
      const key = parent.pop()
      const object = this.#before.get(idOf(parent)) as object
      return objects.has(object) && editor.has(object, key)
    })
  }
}
