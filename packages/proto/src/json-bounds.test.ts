import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { etcdserverpb, fromJsonText } from './index.js'
import { checkJsonBounds, MAX_JSON_VALUES } from './json-bounds.js'

const malformed = (message: RegExp): object => expect.objectContaining({ code: 'MALFORMED', message: expect.stringMatching(message) })

describe('a JSON text', () => {
  it.each(['[', '{"a":'])('that starts with 100,000 times %s is refused before it is parsed', (open) => {
    expect(() => fromJsonText(etcdserverpb.TxnRequestType, open.repeat(100_000))).toThrow(malformed(/200 deep/))
    expect(() => checkJsonBounds(open.repeat(200))).not.toThrow()
  })

  it.each(['0', '""', '[]', '{}', '{"request_put":{"key":"YQ=="}}'])('with too many values like %s is refused', (value) => {
    const list = (length: number): string => `{"success":[${Array(length).fill(value).join()}]}`
    expect(() => fromJsonText(etcdserverpb.TxnRequestType, list(MAX_JSON_VALUES))).toThrow(malformed(/20000 values/))
    expect(() => checkJsonBounds(list(4000))).not.toThrow()
  })

  it('may contain brackets and quotes inside strings', () => {
    fc.assert(
      fc.property(fc.array(fc.string({ unit: fc.constantFrom('"', '\\', '[', '{', ',', 'a') })), (strings) => {
        const text = strings.map((string) => JSON.stringify(`${string}${'['.repeat(201)}`)).join()
        expect(() => checkJsonBounds(`[${text}]`)).not.toThrow()
        expect(() => checkJsonBounds(`[${text}${'['.repeat(200)}`)).toThrow(malformed(/deep/))
      }),
    )
  })
})
