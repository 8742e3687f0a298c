/** Finds the values that reading a missing field produces, and compares the outcomes of running the same code on different states. */
import { isObject } from '@balsa/node/internal'
import { nameOf, typeOf } from './fields.js'
import { isCollection } from './state/editor.js'

export const TEXT = 'text made from a missing value'
export const UNDEFINED = 'undefined'
export const UNDEFINED_KEY = 'a key made from a missing value'

type Entry = readonly [key: unknown, value: unknown]
type ContentsOf = (object: object) => object

/** An entry of a container that is reachable from the root. */
interface Spot {
  readonly parent: Spot | null
  readonly key: unknown
  /** The entry's position among the `size` entries of its container. */
  readonly position: number
  readonly size: number
}

export interface Flaw {
  readonly kind: string
  readonly spot: Spot
}

function flawOf(value: unknown): string | undefined {
  if (typeof value === 'string') return /undefined|NaN/.test(value) ? TEXT : undefined
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? 'an invalid Date' : undefined
  return value === undefined ? UNDEFINED : Number.isNaN(value) ? 'NaN' : undefined
}

function entriesOf(value: unknown, contentsOf: ContentsOf = (object) => object): Entry[] {
  if (!isObject(value) || ArrayBuffer.isView(value)) return []
  const contents = contentsOf(value)
  return isCollection(contents) ? [...contents.entries()] : Object.entries(contents)
}

function spotsTo(spot: Spot): Spot[] {
  const spots = []
  for (let at: Spot | null = spot; at !== null; at = at.parent) spots.push(at)
  return spots.reverse()
}

export const nameOfFlaw = ({ spot }: Flaw): string => nameOf(spotsTo(spot).map(({ key }) => String(key)))

export function findFlaws(root: object, contentsOf?: ContentsOf): Flaw[] {
  const flaws: Flaw[] = []
  // A work queue: the loop also visits entries that it adds, and each object only once.
  const pending = new Map<object, Spot | null>([[root, null]])
  for (const [object, parent] of pending) {
    entriesOf(object, contentsOf).forEach(([key, value], position, { length: size }) => {
      const kind = flawOf(value) ?? (key === undefined || key === 'undefined' ? UNDEFINED_KEY : undefined)
      if (kind !== undefined) flaws.push({ kind, spot: { parent, key, position, size } })
      if (isObject(value) && !pending.has(value)) pending.set(value, { parent, key, position, size })
    })
  }
  return flaws
}

/** The state after another run, in which the flaws of the first can be looked up. */
export class OtherRun {
  readonly #root: object
  readonly #contentsOf: ContentsOf
  readonly #containers = new Map<unknown, { readonly list: readonly Entry[]; readonly byKey: ReadonlyMap<unknown, unknown> }>()

  constructor(root: object, contentsOf: ContentsOf) {
    this.#root = root
    this.#contentsOf = contentsOf
  }

  has({ kind, spot }: Flaw): boolean {
    const entry = this.#entryAt(spot)
    return entry !== undefined && flawOf(entry[1]) === kind
  }

  hasValueFor({ spot }: Flaw): boolean {
    return this.#entryAt(spot)?.[1] !== undefined
  }

  /** Whether the flaw's place holds what null would make of it: a copy of null, or a value that was computed from it. */
  hasNullFor({ kind, spot }: Flaw): boolean {
    const [key, value] = this.#entryAt(spot) ?? []
    if (kind === UNDEFINED_KEY) return String(key) === 'null'
    return kind === UNDEFINED ? value === null : ['String', 'Number', 'Date'].includes(typeOf(value)) && flawOf(value) === undefined
  }

  #entryAt(spot: Spot): Entry | undefined {
    let entry: Entry | undefined = [null, this.#root]
    for (const { key, position, size } of spotsTo(spot)) {
      const container: unknown = entry?.[1]
      const list: readonly Entry[] = this.#containers.get(container)?.list ?? entriesOf(container, this.#contentsOf)
      const byKey: ReadonlyMap<unknown, unknown> = this.#containers.get(container)?.byKey ?? new Map(list)
      this.#containers.set(container, { list, byKey })
      // A random key differs between runs, but its position does not.
      entry = byKey.has(key) ? [key, byKey.get(key)] : list.length === size ? list[position] : undefined
    }
    return entry
  }
}

/** Returns a primitive that is equal for two values if they differ at most in their entries. */
function summaryOf(value: unknown, size: number): unknown {
  if (!isObject(value)) return value
  if (value instanceof Uint8Array) return `\0bytes ${Buffer.from(value).toString('latin1')}`
  return `\0${typeOf(value)} ${value instanceof Date ? value.getTime() : size}`
}

/**
 * Whether the outcome `other` differs from `first`. `again` is from a later run on the input of `first`: what differs between those two
 * is random or a time, and does not count unless it is flawed.
 */
export function differs(first: unknown, other: unknown, again: unknown): boolean {
  const seen = new Set<unknown>()
  const pending = [[first, other, again]]
  for (const values of pending) {
    const [a, b] = values
    if (seen.has(a)) continue
    if (isObject(a)) seen.add(a)
    const parts = values.map((value) => entriesOf(value).flat())
    const [ofFirst, ofOther, ofAgain] = values.map((value, at) => summaryOf(value, parts[at]?.length ?? 0))
    if (Object.is(ofFirst, ofOther)) parts[0]?.forEach((_, at) => pending.push(parts.map((each) => each[at])))
    else if (Object.is(ofFirst, ofAgain) || flawOf(a) !== flawOf(b)) return true
  }
  return false
}
