import { crc32 as zlibCrc32 } from 'node:zlib'
import { crc32 as plainCrc32 } from '@balsa/raft'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { crc32, fastestCrc32 } from './crc32.js'

describe('crc32', () => {
  const bytes = Uint8Array.from({ length: 20_000 }, (_, at) => Math.imul(at, at + 77) >> 5)

  it('matches the reference implementation for any offset, length and previous value', async () => {
    const upTo = (max: number): fc.Arbitrary<number> => fc.noBias(fc.nat(max))
    await fc.assert(
      fc.property(upTo(10_000), upTo(10_000), fc.noBias(fc.integer({ min: 0, max: 0xffff_ffff })), (from, length, previous) => {
        const part = bytes.subarray(from, from + length)
        expect(crc32(part, previous)).toBe(plainCrc32(part, previous))
      }),
    )
  })

  it('uses the native library if it is installed', () => {
    expect(fastestCrc32()).not.toBe(zlibCrc32)
  })

  it('falls back to zlib if the native library cannot be loaded', () => {
    const without = fastestCrc32(() => {
      throw new Error('no binary for this machine')
    })
    expect(without(bytes, 7)).toBe(plainCrc32(bytes, 7))
  })
})
