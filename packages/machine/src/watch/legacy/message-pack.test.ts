import { expect, it } from 'vitest'
import type { StoreEvent } from '../../model/key-record.js'
import { unpackEvent } from './message-pack.js'

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)
const textOf = (bytes: Uint8Array | undefined): string | undefined => bytes && new TextDecoder().decode(bytes)
const recordOf = (value: Uint8Array) => ({ createRevision: 3, modRevision: 9, version: 2, lease: 5n, value })
const putOf = (key: string, value: Uint8Array): StoreEvent => ({
  type: 'put',
  key: bytesOf(key),
  record: recordOf(value),
  previous: null,
  revision: 9,
})
const MESSAGES = ['1', '"é\\n"', '{"a":[]}']
const PACK = bytesOf(['\0messages', ...MESSAGES].join('\n'))

it.each(['_channels/1/c', 'app_channels/1/c'])('gives each message of a pack at %s the event of a put of its own', (key) => {
  expect(unpackEvent(putOf(key, PACK), false)).toEqual(MESSAGES.map((message) => putOf(key, bytesOf(message))))
})

it('gives each message the one before it as its previous value, on request', () => {
  const events = unpackEvent({ ...putOf('_channels/1/c', PACK), previous: recordOf(bytesOf('0')) }, true)
  expect(events?.map(({ previous }) => textOf(previous?.value))).toEqual(['0', MESSAGES[0], MESSAGES[1]])
})

it("leaves deletions, single messages and the application's keys alone", () => {
  expect(unpackEvent({ ...putOf('_channels/1/c', PACK), type: 'delete', record: null }, false)).toBeNull()
  expect(unpackEvent(putOf('_channels/1/c', bytesOf('[1234567,\n2]')), false)).toBeNull()
  expect(unpackEvent(putOf('backup', PACK), false)).toBeNull()
})
