import type { ByteString, TableRange } from '@balsa/kv'
import { firstWhere } from '../first-where.js'

/** Keys from `from` on, below `to`. */
export interface RangeTombstone {
  readonly from: ByteString
  readonly to: ByteString
}

/**
 * Random keys that come back cut a tombstone to pieces, and others are found between keys that live. What is left out then
 * is read key by key, as
 * everywhere else.
 */
const MAX_TOMBSTONES = 1024

/**
 * Stretches of keys in which nothing lives. Each deletion leaves a note behind until it is in the file, and whoever reads a range goes from
 * note to note: behind a million of them that takes seconds. This is how readers get over them.
 */
export class RangeTombstones {
  /** In order; they neither overlap nor touch. */
  readonly #tombstones: RangeTombstone[]

  constructor(tombstones: readonly RangeTombstone[] = []) {
    this.#tombstones = [...tombstones]
  }

  get size(): number {
    return this.#tombstones.length
  }

  /** Nothing lives there now. */
  add({ from, to }: RangeTombstone): void {
    if (from >= to) return
    const tombstones = this.#tombstones
    const first = this.#find((tombstone) => tombstone.to >= from)
    let end = first
    let joined: RangeTombstone = { from, to }
    for (let tombstone = tombstones[end]; tombstone !== undefined && tombstone.from <= to; tombstone = tombstones[++end]) {
      joined = {
        from: tombstone.from < joined.from ? tombstone.from : joined.from,
        to: tombstone.to > joined.to ? tombstone.to : joined.to,
      }
    }
    if (end > first || tombstones.length < MAX_TOMBSTONES) tombstones.splice(first, end - first, joined)
  }

  /** This key lives again. */
  open(key: ByteString): void {
    const at = this.#find((tombstone) => tombstone.to > key)
    const tombstone = this.#tombstones[at]
    if (tombstone === undefined || tombstone.from > key) return
    const rest = [
      { from: tombstone.from, to: key },
      { from: `${key}\0`, to: tombstone.to },
    ].filter(({ from, to }) => from < to)
    this.#tombstones.splice(at, 1, ...(this.#tombstones.length < MAX_TOMBSTONES ? rest : []))
  }

  /** The first one that ends behind `key`: it may hold it. */
  after(key: ByteString): RangeTombstone | undefined {
    return this.#tombstones[this.#find((tombstone) => tombstone.to > key)]
  }

  /** The last one that begins below `key`; null = the last of all. */
  before(key: ByteString | null): RangeTombstone | undefined {
    return key === null ? this.#tombstones.at(-1) : this.#tombstones[this.#find((tombstone) => tombstone.from >= key) - 1]
  }

  /** As they are now; later changes do not show. */
  cut(): RangeTombstones {
    return new RangeTombstones(this.#tombstones)
  }

  /** Place of the first tombstone of which it is true, as it is of all behind it. */
  #find(isTrue: (tombstone: RangeTombstone) => boolean): number {
    return firstWhere(this.#tombstones.length, (at) => isTrue(this.#tombstones[at] as RangeTombstone))
  }
}

/** What is left of a range without these tombstones, in the order in which it is read. */
export function* around(all: readonly RangeTombstones[], { from, to, reverse = false }: TableRange): Generator<TableRange, void> {
  if (!reverse) {
    let start = from
    for (
      let tombstone = firstAfter(all, start);
      tombstone !== undefined && (to === null || tombstone.from < to);
      tombstone = firstAfter(all, start)
    ) {
      if (tombstone.from > start) yield { from: start, to: tombstone.from }
      start = tombstone.to
    }
    if (to === null || start < to) yield { from: start, to }
    return
  }
  let end = to
  for (let tombstone = lastBefore(all, end); tombstone !== undefined && tombstone.to > from; tombstone = lastBefore(all, end)) {
    if (end === null || tombstone.to < end) yield { from: tombstone.to, to: end }
    end = tombstone.from
  }
  if (end === null || from < end) yield { from, to: end }
}

const firstAfter = (all: readonly RangeTombstones[], key: ByteString): RangeTombstone | undefined =>
  all
    .map((tombstones) => tombstones.after(key))
    .reduce(
      (first, tombstone) => (tombstone === undefined || (first !== undefined && first.from <= tombstone.from) ? first : tombstone),
      undefined,
    )

const lastBefore = (all: readonly RangeTombstones[], key: ByteString | null): RangeTombstone | undefined =>
  all
    .map((tombstones) => tombstones.before(key))
    .reduce((last, tombstone) => (tombstone === undefined || (last !== undefined && last.to >= tombstone.to) ? last : tombstone), undefined)
