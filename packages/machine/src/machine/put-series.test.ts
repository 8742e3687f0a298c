import { ByteReader, ByteWriter, invariant } from '@balsa/util/internal'
import { expect, it } from 'vitest'
import { keyFromString as bytes } from '../backend/byte-string.js'
import { decodeCommand, encodeCommand, type PutSeriesCommand, putsOf } from '../model/command.js'
import { readResult, writeResult } from '../model/result.js'
import { epoch, machineAfter } from './driven-machine.test-support.js'

function started(clusterVersion = 7) {
  const machine = machineAfter(epoch(1, { clusterVersion }), { type: 'clock', term: 1, wallMs: 1_800_000_000_000 })
  const opened = machine.run({ type: 'openSession', ttlMs: 60_000, clientNonce: new Uint8Array(16) })
  invariant(opened.type === 'sessionOpened', 'the session is open')
  const series = (sequence: number, ...keys: string[]): PutSeriesCommand => ({
    type: 'putSeries',
    stamp: { session: opened.session, sequence, firstUnanswered: 1, isOrdered: true },
    puts: keys.map((key) => ({ key: bytes(key), value: bytes('v'), ttlMs: 1000 })),
  })
  return { machine, series }
}

it('gives each put the result that it has alone, and records it for a retry', () => {
  const [{ machine, series }, alone] = [started(), started().machine]
  const command = series(1, 'a', 'b', '', 'a')
  const results = putsOf(command).map((put) => alone.run(put))
  expect(results.map(({ type }) => type)).toEqual(['written', 'written', 'refused', 'written'])
  const result = machine.run(command)
  expect(result).toEqual({ type: 'series', revision: alone.revision, results })
  expect([putsOf(command).map((put) => machine.run(put)), machine.run(command)]).toEqual([results, result])
  const writer = new ByteWriter(64)
  writeResult(writer, result)
  expect(readResult(new ByteReader(writer.take(), 'result'))).toEqual(result)
})

it('applies no put before the write that precedes the series', () => {
  const { machine, series } = started()
  expect(machine.run(series(2, 'a', 'b'))).toMatchObject({ results: [{ code: 'OUT_OF_ORDER' }, { code: 'OUT_OF_ORDER' }] })
  expect(machine.keys).toBe(0)
})

it('does not revive a key that has expired and awaits its deletion', () => {
  const { machine, series } = started()
  for (let at = 0; at < 100; at++) {
    machine.nowMs = at
    machine.run({ type: 'put', stamp: null, key: bytes(`k${at}`), value: bytes('old'), ttlMs: 1000 })
  }
  machine.nowMs = 2000
  expect(machine.run(series(1, 'k98', 'k99'))).toMatchObject({ results: [{ previous: null }, { previous: null }] })
})

it('needs cluster version 7, and from 1 to 32 puts', () => {
  const { machine, series } = started(6)
  expect(machine.run(series(1, 'a'))).toEqual({ type: 'refused', code: 'FEATURE_UNAVAILABLE' })
  for (const count of [0, 33]) expect(() => decodeCommand(encodeCommand(series(1, ...Array<string>(count).fill('a'))))).toThrow('count')
})
