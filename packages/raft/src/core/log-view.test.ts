import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { Entry } from '../base/types.js'
import { asIndex, asTerm, EntryType } from '../base/types.js'
import { LogView } from './log-view.js'
import { emptyConfiguration, emptyState } from '../testing/core/test-disk.test-support.js'

const entryAt = (index: number, term: number, size = 1): Entry => ({
  term: asTerm(term),
  index: asIndex(index),
  type: EntryType.command,
  timeMs: 0,
  payload: new Uint8Array(size),
})

const entriesFrom = (first: number, terms: readonly number[], size = 1): readonly Entry[] =>
  terms.map((term, i) => entryAt(first + i, term, size))

const emptyView = (): LogView => new LogView(emptyState(emptyConfiguration))

/** A reference model of the log: a plain list with linear searches. */
class NaiveLog {
  first = 1
  previousTerm = 0
  entries: Entry[] = []
  /** The entries on disk. */
  disk: Entry[] = []
  writes: { readonly sequence: number; readonly entries: readonly Entry[] }[] = []
  unwritten: Entry[] = []

  get last(): number {
    return this.first + this.entries.length - 1
  }

  at(index: number): Entry | undefined {
    return this.entries.find((entry) => entry.index === index)
  }

  termAt(index: number): number | null {
    return index === this.first - 1 ? this.previousTerm : (this.at(index)?.term ?? null)
  }

  append(entries: readonly Entry[]): void {
    const from = entries[0]?.index ?? Infinity
    this.entries = [...this.entries.filter((entry) => entry.index < from), ...entries]
    this.unwritten = [...this.unwritten.filter((entry) => entry.index < from), ...entries]
  }

  /** The highest index up to which completed writes match the current log. */
  get stable(): number {
    let index = this.first - 1
    while (this.at(index + 1) !== undefined && this.disk.includes(this.at(index + 1) as Entry)) index++
    return index
  }
}

type Step =
  | { readonly kind: 'append'; readonly back: number; readonly terms: readonly number[]; readonly size: number }
  | { readonly kind: 'write' }
  | { readonly kind: 'complete'; readonly count: number }
  | { readonly kind: 'compact'; readonly at: number }
  | { readonly kind: 'evict'; readonly limit: number }
  | { readonly kind: 'reset'; readonly ahead: number }

const steps = fc.array(
  fc.oneof(
    {
      weight: 5,
      arbitrary: fc.record({
        kind: fc.constant('append' as const),
        back: fc.nat(4),
        terms: fc.array(fc.nat(1), { minLength: 1, maxLength: 4 }),
        size: fc.nat(9),
      }),
    },
    { weight: 4, arbitrary: fc.record({ kind: fc.constant('write' as const) }) },
    { weight: 4, arbitrary: fc.record({ kind: fc.constant('complete' as const), count: fc.nat(2) }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('compact' as const), at: fc.nat(9) }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('evict' as const), limit: fc.nat(30) }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('reset' as const), ahead: fc.nat(3) }) },
  ),
  { maxLength: 40 },
)

/** Applies each step to the view and the model, and compares every getter. */
class Comparison {
  readonly view = emptyView()
  readonly naive = new NaiveLog()
  #sequence = 0
  #cut = 0

  run(step: Step): void {
    const { view, naive } = this
    if (step.kind === 'append') {
      const from = Math.max(naive.first, naive.last + 1 - step.back, this.#cut + 1)
      let term: number = naive.termAt(from - 1) ?? 0
      const entries = step.terms.map((rise, position) => entryAt(from + position, (term += rise) || (term = 1), step.size))
      view.append(entries)
      naive.append(entries)
    } else if (step.kind === 'write') this.#write()
    else if (step.kind === 'complete') this.#complete(step.count)
    else if (step.kind === 'compact') this.#compact(step.at)
    else if (step.kind === 'evict') view.evict(asIndex(naive.last), step.limit)
    else this.#reset(naive.last + 1 + step.ahead)
    this.compare()
  }

  #write(): void {
    const { view, naive } = this
    expect(view.hasUnpersisted).toBe(naive.unwritten.length > 0)
    const sequence = ++this.#sequence
    expect(view.takeUnpersisted(sequence)).toEqual(naive.unwritten)
    naive.writes.push({ sequence, entries: naive.unwritten })
    naive.unwritten = []
  }

  #complete(count: number): void {
    const done = this.naive.writes.splice(0, count)
    const last = done[done.length - 1]
    if (last === undefined) return
    for (const { entries } of done) {
      const from = entries[0]?.index ?? Infinity
      this.naive.disk = [...this.naive.disk.filter((entry) => entry.index < from), ...entries]
    }
    this.view.persisted(last.sequence)
  }

  #compact(ahead: number): void {
    const { view, naive } = this
    const below = Math.min(naive.first + ahead, naive.stable + 1)
    const changes = below > naive.first
    const term = naive.termAt(below - 1)
    expect(view.compactBelow(asIndex(below))).toBe(changes)
    if (!changes) return
    naive.previousTerm = term ?? 0
    naive.entries = naive.entries.filter((entry) => entry.index >= below)
    naive.first = below
    // Compacted entries are committed, so they are never truncated.
    this.#cut = below - 1
  }

  #reset(index: number): void {
    const { view, naive } = this
    const term = (naive.termAt(naive.last) ?? 0) + 1
    view.reset(asIndex(index), asTerm(term))
    naive.first = index + 1
    naive.previousTerm = term
    naive.entries = []
    naive.unwritten = []
    this.#cut = index
  }

  compare(): void {
    const { view, naive } = this
    expect([view.firstIndex, view.lastIndex, view.lastTerm]).toEqual([naive.first, naive.last, naive.termAt(naive.last)])
    expect(view.stableIndex, 'stableIndex').toBe(naive.stable)
    for (let index = naive.first - 2; index <= naive.last + 1; index++) {
      expect(view.termAt(asIndex(index)), `termAt ${index}`).toBe(naive.termAt(index))
      const entry = naive.at(index)
      if (entry === undefined) continue
      const run = naive.entries.find(({ term }) => term === entry.term)
      expect(view.firstIndexOfRun(asIndex(index))).toBe(run?.index)
      const slice = view.slice(asIndex(index), asIndex(naive.last), 12, 3)
      if (slice !== null) expect(slice).toEqual(this.#naiveSlice(index))
      else expect(index, 'only durable entries leave memory').toBeLessThanOrEqual(naive.stable)
    }
    for (let term = 0; term <= view.lastTerm + 1; term++) {
      let last: number | null = null
      for (let index = naive.first - 1; index <= naive.last; index++) if (naive.termAt(index) === term) last = index
      expect(view.lastIndexOfTerm(asTerm(term)), `lastIndexOfTerm ${term}`).toBe(last)
    }
  }

  #naiveSlice(from: number): readonly Entry[] {
    const result: Entry[] = []
    let bytes = 0
    for (let index = from; index <= this.naive.last && result.length < 3; index++) {
      const entry = this.naive.at(index) as Entry
      bytes += entry.payload.length
      if (bytes > 12 && result.length > 0) break
      result.push(entry)
    }
    return result
  }
}

describe('LogView', () => {
  it('agrees with a plain list after any appends, truncations, writes, compactions, evictions and resets', async () => {
    await fc.assert(
      fc.property(steps, (list) => {
        const comparison = new Comparison()
        for (const step of list) comparison.run(step)
      }),
      { numRuns: 500 },
    )
  })

  it('a completed write does not advance stableIndex over entries that were truncated meanwhile', () => {
    const view = emptyView()
    view.append(entriesFrom(1, [1, 1, 1]))
    view.takeUnpersisted(1)
    view.append(entriesFrom(2, [2, 2]))
    view.takeUnpersisted(2)
    view.persisted(1)
    expect(view.stableIndex).toBe(1)
    view.persisted(2)
    expect(view.stableIndex).toBe(3)
  })

  it('a completed write does not advance stableIndex over an entry that was overwritten twice meanwhile', () => {
    const view = emptyView()
    view.append(entriesFrom(1, [1, 1]))
    view.takeUnpersisted(1)
    view.append(entriesFrom(2, [2]))
    view.append(entriesFrom(2, [3]))
    view.takeUnpersisted(2)
    view.persisted(1)
    expect(view.stableIndex).toBe(1)
  })

  it('persists overwritten entries again', () => {
    const view = emptyView()
    view.append(entriesFrom(1, [1, 1, 1]))
    expect(view.takeUnpersisted(1)).toHaveLength(3)
    view.append(entriesFrom(2, [2]))
    expect(view.takeUnpersisted(2).map(({ index, term }) => [index, term])).toEqual([[2, 2]])
    expect(view.hasUnpersisted).toBe(false)
  })

  it('limits a slice by bytes and by count, but returns at least one entry', () => {
    const view = emptyView()
    view.append(entriesFrom(1, [1, 1, 1, 1], 10))
    const length = (bytes: number, count: number): number => view.slice(asIndex(1), asIndex(4), bytes, count)?.length ?? -1
    expect([length(0, 9), length(10, 9), length(20, 9), length(29, 9), length(999, 9), length(999, 2)]).toEqual([1, 1, 2, 2, 4, 2])
  })

  it('refuses a gap in the indexes, and decreasing terms', () => {
    const view = emptyView()
    view.append(entriesFrom(1, [2]))
    expect(() => view.append(entriesFrom(3, [2]))).toThrow(/connect/)
    expect(() => view.append([entryAt(2, 2), entryAt(4, 2)])).toThrow(/contiguous/)
    expect(() => emptyView().append(entriesFrom(1, [2, 1]))).toThrow(/never decrease/)
  })

  it('refuses to compact entries that are not durable', () => {
    const view = emptyView()
    view.append(entriesFrom(1, [1, 1]))
    expect(() => view.compactBelow(asIndex(2))).toThrow(/only durable entries/)
  })
})
