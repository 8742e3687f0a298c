import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { freeDiskBytes } from './disk-space.js'

it('returns a number for a directory, and null for a missing path', () => {
  expect(freeDiskBytes(tmpdir())).toBeGreaterThan(0)
  expect(freeDiskBytes(join(tmpdir(), 'balsa-there-is-none'))).toBeNull()
})

it('distinguishes a full file system from one that reports no size', () => {
  expect(freeDiskBytes('', () => ({ bavail: 0, blocks: 100, frsize: 4096 }))).toBe(0)
  expect(freeDiskBytes('', () => ({ bavail: 0, blocks: 0, frsize: 4096 }))).toBeNull()
})

it('counts blocks in frsize, because bsize may be a transfer size', () => {
  const share = { bavail: 10, blocks: 100, bsize: 1024 * 1024, frsize: 4096 }
  expect(freeDiskBytes('', () => share)).toBe(40_960)
})
