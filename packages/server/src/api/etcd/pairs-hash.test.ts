import { crc32 } from '@balsa/host'
import type { KeyEntry } from '@balsa/machine/internal'
import { describe, expect, it } from 'vitest'
import { PairsHash } from './pairs-hash.js'

const entry = (at: number, valueBytes: number): KeyEntry => ({
  key: `key\xff${at}`,
  value: new Uint8Array(valueBytes).fill(at),
  createRevision: at,
  modRevision: 2 ** 40 + at,
  version: 3,
  lease: -5n,
})

function hashOf(entries: readonly KeyEntry[]): number {
  const hash = new PairsHash()
  for (const each of entries) hash.add(each)
  return hash.value
}

function plainHashOf(entries: readonly KeyEntry[]): number {
  let hash = 0
  for (const { key, value, createRevision, modRevision, version, lease } of entries) {
    const numbers = new DataView(new ArrayBuffer(40))
    numbers.setUint32(0, key.length)
    numbers.setUint32(4, value.length)
    for (const [at, number] of [createRevision, modRevision, version].entries()) numbers.setFloat64(8 + 8 * at, number)
    numbers.setBigInt64(32, lease)
    for (const part of [new Uint8Array(numbers.buffer), Buffer.from(key, 'latin1'), value]) hash = crc32(part, hash)
  }
  return hash >>> 0
}

describe('PairsHash', () => {
  it('gives the same hash however the pairs are batched', () => {
    const sizes = [0, 10, 70_000, 65_536, 65_500, 3, 40_000, 40_000, 1]
    const entries = Array.from({ length: 900 }, (_, at) => entry(at, sizes[at % sizes.length] ?? 0))
    expect(hashOf(entries)).toBe(plainHashOf(entries))
    expect(hashOf([])).toBe(0)
  })

  it('gives a different hash if any field of a pair changes', () => {
    const one = entry(1, 4)
    const others = [
      { key: 'other' },
      { value: new Uint8Array(4) },
      { createRevision: 2 },
      { modRevision: 2 },
      { version: 2 },
      { lease: 0n },
    ]
    expect(new Set([one, ...others.map((other) => ({ ...one, ...other }))].map((each) => hashOf([each]))).size).toBe(7)
  })
})
