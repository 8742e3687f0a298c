/**
 * Notices when a command drops a field that only another program's `initial` has, as `state.day = { sold: 0 }` does during the deploy
 * that adds `day.revenue`. That is no deletion. The schema forgets the field, so a program that has it adds it again.
 */
import type { Schema } from './entries.js'
import { type Field, idOf, objectAt, pathOf } from './fields.js'
import { applyChanges, type Changes } from './state/changes.js'
import type { Draft } from './state/draft.js'
import type { Observer } from './state/views.js'

/** An object of this program's `initial`, with its own keys and those that only other programs have. */
interface Group {
  readonly path: readonly string[]
  readonly own: string[]
  readonly foreign: string[]
}

/** Observes one command at a time. */
export class ForeignFields implements Observer {
  readonly schema: Schema
  readonly #groups: readonly Group[]
  readonly #foreignKeys: ReadonlySet<unknown>
  readonly #pathKeys: ReadonlySet<unknown>
  readonly #readKeys = new Set<unknown>()
  #mayHaveReplaced = false

  constructor(fields: readonly Field[], schema: Schema) {
    const groups = new Map<string, Group>()
    for (const { parent, key } of fields) {
      const group = groups.get(idOf(parent)) ?? { path: parent, own: [], foreign: [] }
      groups.set(idOf(parent), group)
      group.own.push(key)
    }
    const skipped = new Set([...fields.map(({ id }) => id), ...(schema.withheld ?? [])])
    for (const path of schema.fields?.filter((id) => !skipped.has(id)).map(pathOf) ?? []) {
      groups.get(idOf(path.slice(0, -1)))?.foreign.push(...path.slice(-1))
    }
    this.schema = schema
    this.#groups = [...groups.values()].filter(({ path, foreign }) => path.length > 0 && foreign.length > 0)
    this.#foreignKeys = new Set(this.#groups.flatMap(({ foreign }) => foreign))
    this.#pathKeys = new Set(this.#groups.flatMap(({ path }) => path))
  }

  get isEmpty(): boolean {
    return this.#groups.length === 0
  }

  onRead(_object: object, key: unknown): void {
    if (this.#foreignKeys.has(key)) this.#readKeys.add(key)
  }

  onWrite(key: unknown): void {
    this.#mayHaveReplaced ||= this.#pathKeys.has(key)
  }

  /** Returns the schema that must follow the observed command, if it differs. `draft` holds the state before the command. */
  schemaAfter(changes: Changes, state: object, draft: Draft): Schema | undefined {
    const next = this.#mayHaveReplaced ? this.#compare(changes, state, draft) : undefined
    this.#mayHaveReplaced = false
    this.#readKeys.clear()
    return next
  }

  #compare(changes: Changes, state: object, draft: Draft): Schema | undefined {
    const earlier = this.#groups.map((group) => ({ ...group, before: objectAt(state, group.path, draft) }))
    const [dropped, unclear] = [new Set<string>(), new Set<string>()]
    const { savepoint } = draft
    applyChanges(state, changes, draft)
    for (const { path, own, foreign, before } of earlier) {
      const after = objectAt(state, path, draft)
      if (after === null || after === before || !own.every((key) => draft.has(after, key))) continue
      const isCopy = before !== null && own.every((key) => Object.is(draft.get(before, key), draft.get(after, key)))
      for (const key of foreign) {
        if (draft.has(after, key) || (before !== null && !draft.has(before, key))) continue
        // A command that saw the field and copied the others may have filtered it out.
        const outcome = isCopy && this.#readKeys.has(key) ? unclear : dropped
        outcome.add(idOf([...path, key]))
      }
    }
    draft.rollBack(savepoint)
    if (dropped.size + unclear.size === 0) return undefined
    const { fields, withheld = [] } = this.schema
    return { ...this.schema, fields: fields?.filter((id) => !dropped.has(id)) ?? null, withheld: [...withheld, ...unclear] }
  }
}
