import { prefixRange } from '@balsa/kv/internal'
import { CHANNELS_ROOT, libraryKeyOf } from '@balsa/machine/internal'
import { messageOf } from '@balsa/util/internal'
import { showKey } from './bytes.js'
import { preview } from './content.js'
import { formatCount } from './format.js'
import type { Gateway } from './gateway.js'
import { type Entry, entryOf, wireRange } from './keys.js'
import { Refused } from './refusal.js'

export interface WatchEvent {
  readonly type: 'put' | 'delete'
  readonly entry: Entry
}

export interface Follower {
  onEvents(events: readonly WatchEvent[]): void
  /** The revisions from `from` to `to`, inclusive, were compacted before they could be read. */
  onGap(from: number, to: number): void
  /** Reports why the watch is interrupted, or null once it is running. */
  onError(reason: string | null): void
}

interface WireWatch {
  readonly created?: boolean
  readonly canceled?: boolean
  readonly cancel_reason?: string
  readonly compact_revision?: string
  readonly header?: { readonly revision?: string }
  readonly events?: readonly { readonly type?: string; readonly kv?: Parameters<typeof entryOf>[0] }[]
}

const PAUSE_MS = 1000

/** The prefix that a watch follows, and the revision that it has reached. */
export class WatchPosition {
  readonly prefix: Uint8Array
  /** The next revision to read. 0 starts at the current revision. */
  from = 0

  constructor(prefix: Uint8Array) {
    this.prefix = prefix
  }
}

/**
 * Watches until the signal aborts, and resumes a broken stream after its last event. Rejects with Refused if the member refuses the watch;
 * after a login, it can be resumed with the same `place`.
 */
export async function follow(
  gateway: Pick<Gateway, 'stream'>,
  place: WatchPosition,
  signal: AbortSignal,
  follower: Follower,
): Promise<void> {
  const range = wireRange(prefixRange(place.prefix))
  while (!signal.aborted) {
    const request = { ...range, ...(place.from === 0 ? {} : { start_revision: String(place.from) }) }
    try {
      for await (const message of gateway.stream<WireWatch>('v3/watch', { create_request: request }, signal)) {
        // The stream may still yield what it has buffered, but another watch may have taken over.
        if (signal.aborted) return
        deliver(message, place, follower)
      }
      follower.onError('The member has ended the stream.')
    } catch (error) {
      if (signal.aborted) return
      if (error instanceof Refused && (error.reason !== 'other' || (error.status > 0 && error.status < 500))) throw error
      follower.onError(messageOf(error))
    }
    await pause(signal)
  }
}

/** Passes one response to the follower, and advances `place` past it. Throws Refused if the member has cancelled the watch. */
function deliver(message: WireWatch, place: WatchPosition, follower: Follower): void {
  // Skip revisions that were compacted.
  const oldest = Number(message.compact_revision ?? 0)
  if (place.from > 0 && oldest > place.from) follower.onGap(place.from, oldest - 1)
  place.from = Math.max(place.from, oldest)
  if (message.canceled === true) throw new Refused(0, message.cancel_reason ?? 'the watch was ended')
  if (message.created === true) follower.onError(null)
  const events = (message.events ?? []).map(eventOf)
  // Resume after the last event. Use the header's revision only for a new watch: a lagging watch would skip events by resuming there.
  const last = events.at(-1)?.entry.modRevision ?? (place.from === 0 ? Number(message.header?.revision ?? 0) : 0)
  place.from = Math.max(place.from, last + 1)
  if (events.length > 0) follower.onEvents(events)
}

const eventOf = ({ type, kv = {} }: NonNullable<WireWatch['events']>[number]): WatchEvent => ({
  type: type === 'DELETE' ? 'delete' : 'put',
  entry: entryOf(kv),
})

const pause = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer)
      signal.removeEventListener('abort', end)
      resolve()
    }
    const timer = setTimeout(end, PAUSE_MS)
    signal.addEventListener('abort', end)
  })

/** An event as the list displays it. */
export interface Line {
  /** When the page received the event. A watch does not tell when it happened. */
  readonly atMs: number
  readonly type: WatchEvent['type'] | 'message' | 'gap'
  readonly revision: number
  readonly key: string
  readonly value: string
}

const PREVIEW_LENGTH = 200

/** Converts an event to a line with only a preview of the value, because hundreds of full values could take hundreds of megabytes. */
export function lineOf({ type, entry }: WatchEvent, atMs: number): Line {
  const key = showKey(entry.key)
  const line = { atMs, type, revision: entry.modRevision, key, value: type === 'delete' ? '' : preview(entry.value, PREVIEW_LENGTH) }
  const own = libraryKeyOf(key)
  if (own?.root !== CHANNELS_ROOT) return line
  const named = { ...line, key: `channel ${own.path}${own.namespace === '' ? '' : ` in ${own.namespace}`}` }
  // The key of a channel expires a second after its last message.
  return type === 'put' ? { ...named, type: 'message' } : { ...named, value: 'idle: its last message is no longer stored' }
}

/** Returns the line that marks events lost to compaction. */
export const gapLine = (from: number, to: number, atMs: number): Line => {
  const value = `Events from revision ${formatCount(from)} on were compacted before this page could read them.`
  return { atMs, type: 'gap', revision: to, key: '', value }
}

/** Returns the line that marks where the user stopped a watch, which has since begun again at the current revision. */
export const stopLine = ({ from }: WatchPosition, atMs: number): Line => {
  const value = 'The watch was stopped here. Events until it began again are not shown.'
  return { atMs, type: 'gap', revision: from - 1, key: '', value }
}

/** Keeps the newest lines and counts all events. While it is paused with `hold`, `lines` does not change. */
export class Tail<Line> {
  readonly #limit: number
  #lines: Line[] = []
  #shown: readonly Line[] | null = null
  /** The number of events received, including dropped ones. */
  total = 0

  constructor(limit: number) {
    this.#limit = limit
  }

  get lines(): readonly Line[] {
    return this.#shown ?? this.#lines
  }

  get isHeld(): boolean {
    return this.#shown !== null
  }

  /** Appends lines, and adds `events` to the total. Pass a lower number if a line only marks a gap. */
  add(lines: readonly Line[], events = lines.length): void {
    this.total += events
    this.#lines = [...this.#lines, ...lines].slice(-this.#limit)
  }

  hold(held: boolean): void {
    this.#shown = held ? this.#lines : null
  }

  clear(): void {
    this.#lines = []
    this.total = 0
    if (this.#shown !== null) this.#shown = []
  }
}
