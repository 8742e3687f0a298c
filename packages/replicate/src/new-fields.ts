/** Decides, from what the schema records, which of the fields that the state lacks are new. */
import { isRecord } from '@balsa/node/internal'
import type { Schema } from './entries.js'
import { type Field, findField, idOf, objectAt, objectLacking, pathOf, typeOf } from './fields.js'
import { wasUnrecorded } from './legacy/unrecorded-keys.js'
import { DIRECT, type Editor } from './state/editor.js'

export interface FieldPlan {
  /** The new fields, each with the object of the state that gets it. */
  readonly added: ReadonlyMap<Field, object>
  /** The fields that may be new, or may be data that was replaced or deleted. */
  readonly withheld: readonly Field[]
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
    const plan = { added: new Map<Field, object>(), withheld: [] as Field[], removed, earlierIds }
    // Without a record, a command may have deleted any field.
    if ((this.#schema?.fields ?? null) === null) return plan
    const isReplacement = this.#replacementTest(editor, earlierIds)
    const withheld = new Set(this.#schema?.withheld)
    for (const field of this.#fields) {
      const object = objectLacking(field, this.#state, editor)
      if (object === null) continue
      const id = this.#earlierId(field, object)
      // A command deleted the field, unless it has never been added.
      if (id !== null && this.#known.has(id) && !this.#before.has(id)) {
        if (withheld.has(id)) plan.withheld.push(field)
        continue
      }
      const isUnrecorded = this.#schema?.initial === undefined && pathOf(field.id).some(wasUnrecorded)
      if (id === null || this.#before.has(id) || isUnrecorded || isReplacement(field, id)) plan.withheld.push(field)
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
   * Returns a test for whether a field takes the place of one that the previous `initial` had, as a renamed field, a generated key or an
   * edited list of seeds does.
   */
  #replacementTest(editor: Editor, earlierIds: FieldPlan['earlierIds']): (field: Field, earlierId: string) => boolean {
    const previous = this.#schema?.initial ?? new Map([...this.#known].map((id) => [id, typeOf(this.#before.get(id))]))
    const own = new Set([...this.#fields.map(({ id }) => id), ...earlierIds.values()])
    const vacancyOf = (id: string, type: string): string => idOf([...pathOf(id).slice(0, -1), type])
    const vacancies = new Set<string>()
    const deletedKeys = new Set<string>()
    for (const [id, type] of previous) {
      if (own.has(id)) continue
      const parent = pathOf(id)
      const key = parent.pop() as string
      const object = this.#before.get(idOf(parent)) as object
      if (!this.#before.has(id)) deletedKeys.add(key)
      else if (!editor.has(object, key)) continue
      vacancies.add(vacancyOf(id, type))
    }
    // A schema of release 0.4.0 has no types, so the type of a deleted field is `undefined`, which stands for any.
    return ({ key, value }, id) => deletedKeys.has(key) || [value, undefined].some((each) => vacancies.has(vacancyOf(id, typeOf(each))))
  }
}
