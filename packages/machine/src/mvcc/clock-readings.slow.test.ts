import { expect, it } from 'vitest'
import { keyFromString as bytes } from '../backend/byte-string.js'
import { epoch, machineAfter } from '../machine/driven-machine.test-support.js'
import type { Command } from '../model/command.js'

const HOUR = 3_600_000
/** More than two readings delete. */
const KEYS = 132_000
const reading = (offsetMs: number): Command => ({ type: 'wallClock', term: 1, offsetMs })

it('does not set the clock back while keys that it has ended await their deletion', () => {
  const machine = machineAfter(epoch(1, { clusterVersion: 8 }), reading(0))
  for (let first = 0; first < KEYS; first += 100) {
    const success = Array.from(
      { length: 100 },
      (_, at) => ({ type: 'put', key: bytes(`k${first + at}`), value: bytes(''), lease: 0n, previous: false, ttlMs: HOUR }) as const,
    )
    machine.nowMs++
    machine.run({ type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } })
  }
  machine.run(reading(2 * HOUR), reading(0))
  expect({ offsetMs: machine.wallOffsetMs, last: machine.text(`k${KEYS - 1}`) }).toEqual({ offsetMs: 2 * HOUR, last: null })
  machine.run(reading(0))
  expect({ offsetMs: machine.wallOffsetMs, keys: machine.keys }).toEqual({ offsetMs: 0, keys: 0 })
}, 120_000)
