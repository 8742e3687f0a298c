import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { DEFAULT_CLIENT_LIMITS } from '@balsa/service/internal'
import { requireOpenFiles, openFileLimit, withinOpenFiles } from './open-files.js'

describe('openFileLimit', () => {
  it('reads the soft limit on open files, or returns null if it is unknown', () => {
    const folder = mkdtempSync(join(tmpdir(), 'balsa-limits-'))
    const file = join(folder, 'limits')
    const read = (text: string): number | null => {
      writeFileSync(file, text)
      return openFileLimit(file)
    }
    expect(
      read('Limit   Soft Limit   Hard Limit   Units\nMax open files            1024                 524288               files\n'),
    ).toBe(1024)
    expect(read('Max open files   unlimited   unlimited   files\n')).toBe(Number.POSITIVE_INFINITY)
    expect(read('')).toBeNull()
    rmSync(folder, { recursive: true })
    expect(openFileLimit(file)).toBeNull()
  })
})

describe('requireOpenFiles', () => {
  it('throws with a hint if the open file limit is too low for a member', () => {
    expect(() => requireOpenFiles(20)).toThrow(expect.objectContaining({ code: 'CONFIG', hint: expect.stringContaining('ulimit -n') }))
    for (const files of [128, Number.POSITIVE_INFINITY, null]) expect(() => requireOpenFiles(files)).not.toThrow()
  })
})

describe('withinOpenFiles', () => {
  it('lowers the connection limits of both ports to reserve descriptors for the log, and warns', () => {
    const { limits, peerConnections, warning } = withinOpenFiles(DEFAULT_CLIENT_LIMITS, 1024)
    expect([limits.maxConnections, limits.maxConnectionsPerAddress, peerConnections]).toEqual([672, 672, 64])
    expect(warning).toMatch(/may open 1024 files: clients get 672 connections .*ulimit -n/)
  })

  it('reserves extra file descriptors by lowering the peer connection limit, not the client limit', () => {
    for (const [files, clients, peers] of [
      [128, 16, 16],
      [129, 17, 16],
      [300, 102, 64],
      [700, 348, 64],
      [4096, 3744, 64],
    ] as const) {
      const { limits, peerConnections } = withinOpenFiles(DEFAULT_CLIENT_LIMITS, files)
      expect([limits.maxConnections, peerConnections]).toEqual([clients, peers])
    }
    expect(withinOpenFiles({ ...DEFAULT_CLIENT_LIMITS, maxConnections: 500 }, 1024).peerConnections).toBe(204)
  })

  it('keeps the connection limits if the open file limit is high enough or unknown', () => {
    for (const files of [1_000_000, Number.POSITIVE_INFINITY, null])
      expect(withinOpenFiles(DEFAULT_CLIENT_LIMITS, files)).toEqual({ limits: DEFAULT_CLIENT_LIMITS, peerConnections: 256, warning: null })
  })
})
