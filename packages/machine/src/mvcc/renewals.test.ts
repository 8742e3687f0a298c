import { describe, expect, it } from 'vitest'
import { allOf } from '../backend/all-of.js'
import { keyFromString as bytes, keyToString } from '../backend/byte-string.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { DrivenMachine, epoch, put, touch } from '../machine/driven-machine.test-support.js'
import type { Command } from '../model/command.js'
import { PLAIN_RANGE } from '../model/key-range.js'

const WALL = 1_800_000_000_000
const ADVANCE: Command = { type: 'advance' }
const expiring = (key: string, ttlMs: number, value = 'v'): Command => ({
  type: 'put',
  stamp: null,
  key: bytes(key),
  value: bytes(value),
  ttlMs,
})

function started(clusterVersion = 8) {
  const backend = new MemoryBackend()
  const machine = new DrivenMachine({ backend })
  const reading: Command = clusterVersion === 8 ? { type: 'wallClock', term: 1, offsetMs: WALL } : { type: 'clock', term: 1, wallMs: WALL }
  machine.run(epoch(1, { clusterVersion }), reading)
  return {
    machine,
    index: () => [...allOf(backend, 'leaseDeadlines', 64)].map(({ key }) => key),
    leaseOf: (key: string) => machine.query({ type: 'get', key: bytes(key) }).record?.lease ?? 0n,
    runAt(nowMs: number, command: Command) {
      machine.nowMs = nowMs
      return machine.run(command)
    },
  }
}

describe('a renewal', () => {
  it.each([
    ['a put', expiring('k', 1000)],
    ['a touch', touch('k', 1000)],
  ])('by %s leaves the index alone, and the key ends at its new deadline', (_, renewal) => {
    const { machine, index, runAt } = started()
    runAt(0, expiring('k', 1000))
    const listed = index()
    runAt(600, renewal)
    expect(index()).toEqual(listed)
    runAt(1001, ADVANCE)
    expect({ text: machine.text('k'), advanceAtMs: machine.advanceAtMs }).toEqual({ text: 'v', advanceAtMs: 1601 })
    runAt(1601, ADVANCE)
    expect({ keys: machine.keys, index: index() }).toEqual({ keys: 0, index: [] })
  })

  it.each([
    { write: 'a touch that extends the life', command: touch('k', 900), version: 8, keepsLease: true },
    { write: 'a touch that extends the life', command: touch('k', 900), version: 7, keepsLease: false },
    { write: 'a touch that shortens the life', command: touch('k', 300), version: 8, keepsLease: false },
    { write: 'a put with another TTL', command: expiring('k', 900), version: 8, keepsLease: false },
  ])('by $write at version $version keeps the lease: $keepsLease', ({ command, version, keepsLease }) => {
    const { leaseOf, runAt } = started(version)
    runAt(0, expiring('k', 1000))
    const before = leaseOf('k')
    runAt(600, command)
    expect(leaseOf('k') === before).toBe(keepsLease)
  })

  it('does not extend another key that was attached to the lease', () => {
    const { machine, leaseOf, runAt } = started()
    runAt(0, expiring('k', 1000))
    runAt(0, put('other', 'v', leaseOf('k')))
    runAt(600, touch('k', 1000))
    runAt(1001, ADVANCE)
    expect({ k: machine.text('k'), other: machine.text('other') }).toEqual({ k: 'v', other: null })
  })
})

describe('a touch', () => {
  const VALUE = 'x'.repeat(10_000)

  it.each([
    { version: 7, copies: 40 },
    { version: 8, copies: 0 },
  ])('at version $version leaves $copies copies of the value in the history', ({ version, copies }) => {
    const { machine } = started(version)
    machine.run(expiring('k', 1000, VALUE), ...Array.from({ length: 40 }, () => touch('k', 1000)))
    expect(Math.floor(machine.query({ type: 'stats' }).historyBytes / VALUE.length)).toBe(copies)
  })

  it('leaves every version readable after an overwrite, a compaction and a transfer', async () => {
    const { machine } = started()
    machine.run(expiring('k', 1000, VALUE), ...Array.from({ length: 40 }, () => touch('k', 1000)))
    const last = machine.revision
    machine.run(expiring('k', 1000, 'new'), touch('k', 1000), { type: 'compact', stamp: null, revision: last - 20 }, ADVANCE)
    const copy = await machine.copy()
    for (let revision = last - 20; revision <= last + 2; revision++) {
      const request = { ...PLAIN_RANGE, key: bytes('k'), rangeEnd: bytes(''), revision }
      const [entry] = copy.query({ type: 'range', request, maxBytes: Infinity }).result?.entries ?? []
      expect({ modRevision: entry?.modRevision, value: keyToString(entry?.value ?? bytes('')) }).toEqual({
        modRevision: revision,
        value: revision <= last ? VALUE : 'new',
      })
    }
  })
})
