import { describe, expect, it } from 'vitest'
import { checkAgainst, checkOptions, type OptionKinds } from './given-options.js'

const KINDS: OptionKinds<{ name: string; deadlineMs?: number; signal?: AbortSignal; value?: unknown }> = {
  name: 'string',
  deadlineMs: 'number',
  signal: 'signal',
  value: 'any',
}

describe('checkOptions', () => {
  it.each([{}, { name: 'a', deadlineMs: undefined, value: null }, { signal: AbortSignal.abort() }])('accepts %o', (given) =>
    expect(() => checkOptions('open', given, KINDS)).not.toThrow(),
  )

  it.each([
    [undefined, 'open: options must be an object, not undefined'],
    ['a', 'open: options must be an object, not string'],
    [{ deadlinems: 1 }, 'open: unknown option deadlinems: did you mean deadlineMs?'],
    [{ constructor: 1 }, 'open: unknown option constructor'],
    [{ deadlineMs: '1' }, 'open: deadlineMs must be of type number, not string'],
    [{ deadlineMs: Number.NaN }, 'open: deadlineMs must be of type number, not NaN'],
    [{ name: null }, 'open: name must be of type string, not null'],
    [{ signal: new AbortController() }, 'open: signal must be an AbortSignal, not object'],
  ])('refuses %o', (given, message) =>
    expect(() => checkOptions('open', given, KINDS)).toThrow(
      expect.objectContaining({ code: 'INVALID', message, hint: 'Its options are name, deadlineMs, signal, value.' }),
    ),
  )
})

it('checkAgainst derives the valid options from their defaults', () => {
  const check = (given?: object) => () => checkAgainst({ maxBytes: 1, leases: null }, 'limits', given)
  for (const given of [undefined, {}, { maxBytes: 2, leases: {} }]) expect(check(given)).not.toThrow()
  expect(check({ maxbytes: 2 })).toThrow(expect.objectContaining({ code: 'CONFIG', message: expect.stringContaining('mean maxBytes?') }))
  expect(check({ maxBytes: '2' })).toThrow(expect.objectContaining({ code: 'CONFIG' }))
})
