/**
 * Clients of 0.11.0 wrote several messages of a channel in one put, a *pack*: a marker, and then each message on a line of its own. JSON
 * cannot start with the marker. A watch delivers a pack as one event for each message, all at the put's revision.
 */
import { keyToString } from '../../backend/byte-string.js'
import type { KeyRecord, StoreEvent } from '../../model/key-record.js'
import { CHANNELS_ROOT } from '../../model/own-keys.js'

const MARKER = new TextEncoder().encode('\0messages')
const LINE_BREAK = 0x0a

/** Returns an event for each message, or null unless the event puts a pack. `withPrevious` gives each the message before it. */
export function unpackEvent(event: StoreEvent, withPrevious: boolean): StoreEvent[] | null {
  const { key, record, revision } = event
  if (record === null || !hasMarker(record.value) || !keyToString(key).includes(CHANNELS_ROOT)) return null
  const { createRevision, modRevision, version, lease, value: pack } = record
  const events: StoreEvent[] = []
  let { previous } = event
  for (let start = MARKER.length + 1; start <= pack.length;) {
    const found = pack.indexOf(LINE_BREAK, start)
    const end = found === -1 ? pack.length : found
    const message: KeyRecord = { createRevision, modRevision, version, lease, value: pack.subarray(start, end) }
    events.push({ type: 'put', key, record: message, previous, revision })
    if (withPrevious) previous = message
    start = end + 1
  }
  return events
}

const hasMarker = (value: Uint8Array): boolean => value[MARKER.length] === LINE_BREAK && MARKER.every((byte, at) => value[at] === byte)
