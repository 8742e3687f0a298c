import { statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { freeDiskBytes } from './disk-space.js'

it('returns a number for a directory, and null for a missing path', () => {
  expect(freeDiskBytes(tmpdir())).toBeGreaterThan(0)
  expect(freeDiskBytes(join(tmpdir(), 'balsa-there-is-none'))).toBeNull()
})

it('distinguishes a full file system from one that reports no size', () => {
  expect(freeDiskBytes('', () => ({ bavail: 0, blocks: 100, bsize: 4096 }))).toBe(0)
  expect(freeDiskBytes('', () => ({ bavail: 0, blocks: 0, bsize: 4096 }))).toBeNull()
})

it('counts blocks in frsize, and without it distrusts a bsize that is a transfer size', () => {
  const share = { bavail: 10, blocks: 100, bsize: 1024 * 1024 }
  expect(freeDiskBytes('', () => ({ ...share, frsize: 4096 }))).toBe(40_960)
  expect([freeDiskBytes('', () => share), freeDiskBytes('', () => share)]).toEqual([null, null])
  if (process.platform === 'linux') expect(freeDiskBytes('/proc', () => share)).toBe(10 * statfsSync('/proc').bsize)
})
