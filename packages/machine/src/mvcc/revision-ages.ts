/**
 * When the revisions of the history were written, so that a retention applies across restarts. Times are cluster time plus downtime
 * (key-clock.ts). Old spans are merged, so a year takes a few hundred spans, and an age is too low by at most a sixteenth and a second.
 *
 *     varint spans | per span, oldest first: varint fromRevision | varint untilMs, each minus that of the previous span
 */
import type { ByteReader, ByteWriter } from '@balsa/util/internal'

/** The revisions from `fromRevision` up to the start of the next span were written before `untilMs`. */
export interface AgeSpan {
  readonly fromRevision: number
  readonly untilMs: number
}

const SPAN_MS = 1000
/** Two spans are merged if together they cover at most this share of their age. */
const MERGED_SHARE = 1 / 16

/** Whether a revision that is written at `nowMs` needs a new span. */
export const isSpanOver = (spans: readonly AgeSpan[], nowMs: number): boolean => nowMs >= (spans[spans.length - 1]?.untilMs ?? 0)

/** Starts a span for the revisions after `afterRevision`, and forgets the spans that are compacted. */
export function withSpan(spans: readonly AgeSpan[], afterRevision: number, compactedRevision: number, nowMs: number): readonly AgeSpan[] {
  const untilMs = Math.floor(nowMs) + SPAN_MS
  // Revisions without a span are from an earlier release. Count them as written now.
  const earlier = spans.length > 0 ? spans.filter(({ fromRevision }) => fromRevision <= afterRevision) : [{ fromRevision: 0, untilMs }]
  const kept: AgeSpan[] = []
  for (const [at, span] of earlier.entries()) {
    if ((earlier[at + 1]?.fromRevision ?? afterRevision + 1) <= compactedRevision + 1) continue
    const [before, last] = [kept.at(-2), kept.at(-1)]
    const merges = before !== undefined && last !== undefined && span.untilMs - before.untilMs <= MERGED_SHARE * (nowMs - span.untilMs)
    if (merges) kept[kept.length - 1] = { fromRevision: last.fromRevision, untilMs: span.untilMs }
    else kept.push(span)
  }
  return [...kept, { fromRevision: afterRevision + 1, untilMs: Math.max(untilMs, kept.at(-1)?.untilMs ?? 0) }]
}

/**
 * Dates the newest revision at `atMs`, because it deletes a key that ended then, during downtime. The key's value thus leaves the history
 * as if the cluster had been running. Returns `spans` if another revision of the present span precedes it, which must keep its age.
 */
export function backdated(spans: readonly AgeSpan[], revision: number, atMs: number, nowMs: number): readonly AgeSpan[] {
  const [before, present] = [spans.at(-2), spans.at(-1)]
  if (present?.fromRevision !== revision || nowMs - atMs <= SPAN_MS) return spans
  // A span covers a share of its age, so that any number of keys takes few spans.
  const untilMs = Math.min(present.untilMs, Math.floor(Math.max(0, atMs + (MERGED_SHARE / 2) * (nowMs - atMs))) + SPAN_MS)
  const own = before !== undefined && atMs < before.untilMs ? [] : [{ fromRevision: revision, untilMs }]
  return [...spans.slice(0, -1), ...own, { fromRevision: revision + 1, untilMs: present.untilMs }]
}

/** Returns the newest revision that is known to have existed at `timeMs`, or 0. `revision` is the store's current one. */
export function revisionAt(spans: readonly AgeSpan[], revision: number, timeMs: number): number {
  const at = spans.findLastIndex(({ untilMs }) => untilMs <= timeMs)
  return at < 0 ? 0 : (spans[at + 1]?.fromRevision ?? revision + 1) - 1
}

export function writeAgeSpans(writer: ByteWriter, spans: readonly AgeSpan[]): void {
  writer.varint(spans.length)
  for (const [at, { fromRevision, untilMs }] of spans.entries()) {
    writer.varint(fromRevision - (spans[at - 1]?.fromRevision ?? 0))
    writer.varint(untilMs - (spans[at - 1]?.untilMs ?? 0))
  }
}

export function readAgeSpans(reader: ByteReader): readonly AgeSpan[] {
  let [fromRevision, untilMs] = [0, 0]
  return Array.from({ length: reader.count('age spans', 2) }, () => {
    fromRevision += reader.varint('fromRevision')
    untilMs += reader.varint('untilMs')
    return { fromRevision, untilMs }
  })
}
