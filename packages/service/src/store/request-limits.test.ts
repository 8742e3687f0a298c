import type { Txn } from '@balsa/machine/internal'
import { describe, expect, it } from 'vitest'
import { DEFAULT_REQUEST_LIMITS, excessOf, excessOfTxn } from './request-limits.js'

const key = Uint8Array.of(1)
const puts = (count: number): Txn => ({
  compares: [],
  success: Array.from({ length: count }, () => ({ type: 'put', key, value: key, lease: 0n, previous: false })),
  failure: [],
})

describe('request limits', () => {
  it('applies the default request limits unless others are configured', () => {
    const codeOf = (count: number, overrides = {}) =>
      excessOf({ type: 'txn', stamp: null, txn: puts(count) }, { ...DEFAULT_REQUEST_LIMITS, ...overrides })?.code
    expect([codeOf(128), codeOf(129)]).toEqual([undefined, 'TOO_MANY_OPERATIONS'])
    expect([codeOf(300, { maxTxnOperations: 300 }), codeOf(301, { maxTxnOperations: 300 })]).toEqual([undefined, 'TOO_MANY_OPERATIONS'])
    expect(codeOf(100, { maxRequestBytes: 1000 })).toBe('TOO_LARGE')
    expect(excessOfTxn(puts(129), DEFAULT_REQUEST_LIMITS)?.code).toBe('TOO_MANY_OPERATIONS')
  })

  it('accepts a write of exactly maxRequestBytes', () => {
    const limits = { ...DEFAULT_REQUEST_LIMITS, maxRequestBytes: 100 }
    const codeOf = (bytes: number) => excessOf({ type: 'put', stamp: null, key, value: new Uint8Array(bytes - key.length) }, limits)?.code
    expect({ atLimit: codeOf(100), above: codeOf(101) }).toEqual({ atLimit: undefined, above: 'TOO_LARGE' })
  })
})
