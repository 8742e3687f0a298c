/** What happens to keys, as it happens. */
import { messageOf } from '@balsa/raft'
import { prefixRange } from '@balsa/kv'
import { showKey } from './bytes.js'
import { preview } from './content.js'
import { formatCount } from './format.js'
import { type Gateway, Refused } from './gateway.js'
import { type Entry, entryOf, wireRange } from './keys.js'

export interface Happening {
  readonly type: 'put' | 'delete'
  readonly entry: Entry
}

export interface Follower {
  onEvents(events: readonly Happening[]): void
  /** The store has forgotten these revisions before they were seen here, both included. */
  onGap(from: number, to: number): void
  /** Null = events come. */
  onTrouble(reason: string | null): void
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

/** What is watched, and how far somebody has come. */
export class Place {
  readonly prefix: Uint8Array
  /** Revision of the next event at least; 0 = whatever happens from now on. */
  from = 0

  constructor(prefix: Uint8Array) {
    this.prefix = prefix
  }
}

/**
 * Until the signal is aborted. A stream that breaks is taken up behind the last event that came. Rejects with Refused when the member does
 * not let anybody watch; whoever has logged in goes on from the same place.
 */
export async function follow(gateway: Pick<Gateway, 'stream'>, place: Place, signal: AbortSignal, follower: Follower): Promise<void> {
  const range = wireRange(prefixRange(place.prefix))
  while (!signal.aborted) {
    const request = { ...range, ...(place.from === 0 ? {} : { start_revision: String(place.from) }) }
    try {
      for await (const message of gateway.stream<WireWatch>('v3/watch', { create_request: request }, signal)) {
        // What is forgotten is not waited for.
        const oldest = Number(message.compact_revision ?? 0)
        if (place.from > 0 && oldest > place.from) follower.onGap(place.from, oldest - 1)
        place.from = Math.max(place.from, oldest)
        if (message.canceled === true) throw new Refused(0, message.cancel_reason ?? 'the watch was ended')
        if (message.created === true) follower.onTrouble(null)
        const events = (message.events ?? []).map(happeningOf)
        // A watch that lags is told the revision of the store, which is ahead of its events.
        const last = events.at(-1)?.entry.modRevision ?? (place.from === 0 ? Number(message.header?.revision ?? 0) : 0)
        place.from = Math.max(place.from, last + 1)
        if (events.length > 0) follower.onEvents(events)
      }
      follower.onTrouble('The member has ended the stream.')
    } catch (error) {
      if (signal.aborted) return
      if (error instanceof Refused && (error.wantsLogin || (error.status > 0 && error.status < 500))) throw error
      follower.onTrouble(messageOf(error))
    }
    await pause(signal)
  }
}

const happeningOf = ({ type, kv = {} }: NonNullable<WireWatch['events']>[number]): Happening => ({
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

/** What a list tells of an event. */
export interface Line {
  readonly atMs: number
  readonly type: Happening['type'] | 'gap'
  readonly revision: number
  readonly key: string
  readonly value: string
}

const PREVIEW_LENGTH = 200

/** Without the value itself: a list of hundreds of them would take hundreds of megabytes. */
export const lineOf = ({ type, entry }: Happening, atMs: number): Line => ({
  atMs,
  type,
  revision: entry.modRevision,
  key: showKey(entry.key),
  value: type === 'delete' ? '' : preview(entry.value, PREVIEW_LENGTH),
})

/** Stands where events are missing: an interruption was longer than the history. */
export const gapLine = (from: number, to: number, atMs: number): Line => {
  const value = `Events from revision ${formatCount(from)} on were compacted before this page could read them.`
  return { atMs, type: 'gap', revision: to, key: '', value }
}

/** The newest events, and how many were too many. While it is held, what is shown stays. */
export class Tail<Line> {
  readonly #limit: number
  #lines: Line[] = []
  #shown: readonly Line[] | null = null
  /** All events that came. */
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

  /** `events`: how many of them are some. */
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
