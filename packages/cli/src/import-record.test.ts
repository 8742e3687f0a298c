import { expect, it } from 'vitest'
import { parseRecord } from './import-record.js'

it.each([
  ['[{"key":"a","value":"1"}]', 'JSON array'],
  ['null', 'one JSON object per line'],
  ['{"key":"a","val', 'not valid JSON'],
  ['{"key":"a"}', '"value" is missing'],
  ['{"key":"a","value":1}', '"value" must be a string'],
  ['{"key":"","value":""}', 'the key has 0 bytes'],
  ['{"key":"a","value":"AA==","valueencoding":"base64"}', 'unknown field "valueencoding"'],
  ['{"key":"a","value":"?","valueEncoding":"base64"}', '"value" is not base64'],
  ['{"key":"a","value":"\\ud800"}', 'lone surrogate'],
  ['{"key":"a","value":"","lease":"1f"}', 'needs "ttlMs"'],
])('rejects %s', (line, message) => expect(() => parseRecord(line)).toThrow(message))
