/**
 * A pack is the value of one put that holds several messages of a channel: a marker, and then each message on a line of its own. JSON
 * cannot start with the marker, and `stringify` writes no line breaks.
 *
 * A watch delivers a pack as one event for each message, all at the put's revision. So no subscriber needs to know of packs, whatever its
 * release or protocol.
 */
import { keyToString } from '../backend/byte-string.js'
import type { KeyValueRecord, StoreEvent } from '../model/key-record.js'

export const CHANNEL_PREFIX = '_channels/1/'

/** It is shorter than the key that a second message saves, so a pack is never larger than its messages as separate puts. */
const MARKER = new TextEncoder().encode('\0messages')
const LINE_BREAK = 0x0a

export function packMessages(messages: readonly Uint8Array[]): Uint8Array {
  const pack = new Uint8Array(messages.reduce((bytes, { length }) => bytes + 1 + length, MARKER.length))
  pack.set(MARKER)
  let at = MARKER.length
  for (const message of messages) {
    pack[at] = LINE_BREAK
    pack.set(message, at + 1)
    at += 1 + message.length
  }
  return pack
}

/** Returns an event for each message, or null unless the event puts a pack. `withPrevious` gives each the message before it. */
export function unpackEvent(event: StoreEvent, withPrevious: boolean): StoreEvent[] | null {
  const { key, record, revision } = event
  if (record === null || !hasMarker(record.value) || !keyToString(key).includes(CHANNEL_PREFIX)) return null
  const { createRevision, modRevision, version, lease, value: pack } = record
  const events: StoreEvent[] = []
  let { previous } = event
  for (let start = MARKER.length + 1; start <= pack.length;) {
    const found = pack.indexOf(LINE_BREAK, start)
    const end = found === -1 ? pack.length : found
    const message: KeyValueRecord = { createRevision, modRevision, version, lease, value: pack.subarray(start, end) }
    events.push({ type: 'put', key, record: message, previous, revision })
    if (withPrevious) previous = message
    start = end + 1
  }
  return events
}

const hasMarker = (value: Uint8Array): boolean => value[MARKER.length] === LINE_BREAK && MARKER.every((byte, at) => value[at] === byte)
