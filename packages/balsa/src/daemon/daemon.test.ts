import type { MemberStatus } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import { FLAG_NAMES, parseConfig } from '@balsa/server/internal'
import { describe, expect, it } from 'vitest'
import { fatalLine, readyLine } from './daemon.js'
import { daemonHelp } from './help.js'

describe('fatalLine', () => {
  it('prints the code, message and hint on one line', () => {
    expect(fatalLine(new BalsaError('LOCKED', '/d is in use by process 7', { hint: 'Stop it.' }))).toBe(
      'balsad: LOCKED: /d is in use by process 7. Stop it.',
    )
    expect(fatalLine(new BalsaError('CONFIG', 'did you mean --name?', { hint: 'See --help' }))).toContain('--name? See --help')
    expect(fatalLine(new TypeError('bug\nin two lines'))).toBe('balsad: bug\\u000ain two lines')
    expect(fatalLine('text')).toBe('balsad: text')
  })
})

describe('readyLine', () => {
  it("readyLine includes the member's name, IDs, addresses and data directory", () => {
    const config = parseConfig([], {})
    const { clusterId, memberId } = config
    const member = { id: memberId, name: 'default', address: '', clientAddress: '', role: 'voter' as const }
    const status = { name: 'default', clusterId, memberId, members: [member] } as unknown as MemberStatus
    const line = readyLine(config, { status: () => status, dataDir: '/data' })
    expect(line).toBe(
      `ready: default (member 6e7b3532385e, cluster 99140fdd84ad of 1), clients and web console at http://127.0.0.1:2379, peers at 127.0.0.1:2380, data in /data, pid ${process.pid}`,
    )
  })
})

describe('balsad --help', () => {
  it('balsad --help lists every flag, examples and the exit codes', () => {
    const help = daemonHelp()
    for (const name of FLAG_NAMES) expect(help).toContain(`--${name}`)
    expect(help.split('\n').filter((line) => line.length > 80)).toEqual([])
    expect(help).toMatch(/\nExamples:\n/)
    expect(help).toMatch(/Exit codes: 0 .*, 1 .*, 2 /)
  })
})
