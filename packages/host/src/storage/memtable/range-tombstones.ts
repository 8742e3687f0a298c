import type { ByteString, TableRange } from '@balsa/kv'
import { firstWhere } from '../first-where.js'

/** Keys from `from` on, below `to`. */
export interface Gap {
  readonly from: ByteString
  readonly to: ByteString
}

/**
 * Random keys that come back cut a gap to pieces, and others are found between keys that live. What is left out then is read key by key, as
 * everywhere else.
 */
const MOST_GAPS = 1024

/**
 * Stretches of keys in which nothing lives. Each deletion leaves a note behind until it is in the file, and whoever reads a range goes from
 * note to note: behind a million of them that takes seconds. This is how readers get over them.
 */
export class Gaps {
  /** In order; they neither overlap nor touch. */
  readonly #gaps: Gap[]

  constructor(gaps: readonly Gap[] = []) {
    this.#gaps = [...gaps]
  }

  get size(): number {
    return this.#gaps.length
  }

  /** Nothing lives there now. */
  add({ from, to }: Gap): void {
    if (from >= to) return
    const gaps = this.#gaps
    const first = this.#find((gap) => gap.to >= from)
    let end = first
    let joined: Gap = { from, to }
    for (let gap = gaps[end]; gap !== undefined && gap.from <= to; gap = gaps[++end]) {
      joined = { from: gap.from < joined.from ? gap.from : joined.from, to: gap.to > joined.to ? gap.to : joined.to }
    }
    if (end > first || gaps.length < MOST_GAPS) gaps.splice(first, end - first, joined)
  }

  /** This key lives again. */
  open(key: ByteString): void {
    const at = this.#find((gap) => gap.to > key)
    const gap = this.#gaps[at]
    if (gap === undefined || gap.from > key) return
    const rest = [
      { from: gap.from, to: key },
      { from: `${key}\0`, to: gap.to },
    ].filter(({ from, to }) => from < to)
    this.#gaps.splice(at, 1, ...(this.#gaps.length < MOST_GAPS ? rest : []))
  }

  /** The first one that ends behind `key`: it may hold it. */
  after(key: ByteString): Gap | undefined {
    return this.#gaps[this.#find((gap) => gap.to > key)]
  }

  /** The last one that begins below `key`; null = the last of all. */
  before(key: ByteString | null): Gap | undefined {
    return key === null ? this.#gaps.at(-1) : this.#gaps[this.#find((gap) => gap.from >= key) - 1]
  }

  /** As they are now; later changes do not show. */
  cut(): Gaps {
    return new Gaps(this.#gaps)
  }

  /** Place of the first gap of which it is true, as it is of all behind it. */
  #find(isTrue: (gap: Gap) => boolean): number {
    return firstWhere(this.#gaps.length, (at) => isTrue(this.#gaps[at] as Gap))
  }
}

/** What is left of a range without these gaps, in the order in which it is read. */
export function* around(all: readonly Gaps[], { from, to, reverse = false }: TableRange): Generator<TableRange, void> {
  if (!reverse) {
    let start = from
    for (let gap = firstAfter(all, start); gap !== undefined && (to === null || gap.from < to); gap = firstAfter(all, start)) {
      if (gap.from > start) yield { from: start, to: gap.from }
      start = gap.to
    }
    if (to === null || start < to) yield { from: start, to }
    return
  }
  let end = to
  for (let gap = lastBefore(all, end); gap !== undefined && gap.to > from; gap = lastBefore(all, end)) {
    if (end === null || gap.to < end) yield { from: gap.to, to: end }
    end = gap.from
  }
  if (end === null || from < end) yield { from, to: end }
}

const firstAfter = (all: readonly Gaps[], key: ByteString): Gap | undefined =>
  all
    .map((gaps) => gaps.after(key))
    .reduce((first, gap) => (gap === undefined || (first !== undefined && first.from <= gap.from) ? first : gap), undefined)

const lastBefore = (all: readonly Gaps[], key: ByteString | null): Gap | undefined =>
  all
    .map((gaps) => gaps.before(key))
    .reduce((last, gap) => (gap === undefined || (last !== undefined && last.to >= gap.to) ? last : gap), undefined)
