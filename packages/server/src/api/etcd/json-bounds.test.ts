import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { etcdserverpb } from '@balsa/proto'
import { fromJsonText } from './proto-json.js'
import { checkJsonBounds, MAX_JSON_VALUES } from './json-bounds.js'

const malformed = (message: RegExp): object => expect.objectContaining({ code: 'MALFORMED', message: expect.stringMatching(message) })

describe('a JSON text', () => {
  it.each(['[', '{"a":'])('refuses JSON that starts with %s repeated 100,000 times, before parsing it', (open) => {
    expect(() => fromJsonText(etcdserverpb.TxnRequestType, open.repeat(100_000))).toThrow(malformed(/200 deep/))
    expect(() => checkJsonBounds(open.repeat(200))).not.toThrow()
  })

  it.each(['0', '""', '[]', '{}', '{"request_put":{"key":"YQ=="}}'])('refuses a JSON list that repeats %s too many times', (value) => {
    const list = (length: number): string => `{"success":[${Array(length).fill(value).join()}]}`
    expect(() => fromJsonText(etcdserverpb.TxnRequestType, list(MAX_JSON_VALUES))).toThrow(malformed(/20000 values/))
    expect(() => checkJsonBounds(list(4000))).not.toThrow()
  })

  it('does not count brackets and quotes inside JSON strings toward the limits', async () => {
    await fc.assert(
      fc.property(fc.array(fc.string({ unit: fc.constantFrom('"', '\\', '[', '{', ',', 'a') })), (strings) => {
        const text = strings.map((string) => JSON.stringify(`${string}${'['.repeat(201)}`)).join()
        expect(() => checkJsonBounds(`[${text}]`)).not.toThrow()
        expect(() => checkJsonBounds(`[${text}${'['.repeat(200)}`)).toThrow(malformed(/deep/))
      }),
    )
  })
})
