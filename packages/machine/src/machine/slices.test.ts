import { asIndex, asTerm, type Clock } from '@balsa/raft'
import { expect, it } from 'vitest'
import { encodeCommand } from '../model/command.js'
import { KvStateMachine } from './kv-state-machine.js'
import { PLAIN_RANGE } from '../model/key-range.js'

/** A clock that advances 4 ms on every reading. The test runs its deferred callbacks. */
class SlowClock implements Clock {
  readonly turns: (() => void)[] = []
  #nowMs = 0

  now(): number {
    this.#nowMs += 4
    return this.#nowMs
  }

  setTimer = () => ({ cancel: () => undefined })

  defer(callback: () => void): void {
    this.turns.push(callback)
  }
}

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

function filled(clock: Clock): KvStateMachine {
  const machine = new KvStateMachine({ clock })
  for (let at = 1; at <= 20_000; at++) {
    const command = encodeCommand({ type: 'put', stamp: null, key: bytes(`k${at}`), value: bytes('v') })
    machine.applyAtOnce([{ index: asIndex(at), term: asTerm(1), timeMs: at, command }])
  }
  return machine
}

it('concurrent large reads share one time slice per event-loop iteration', async () => {
  const clock = new SlowClock()
  const machine = filled(clock)
  const request = { ...PLAIN_RANGE, key: bytes('k'), rangeEnd: bytes('l'), countOnly: true, minModRevision: 5 }
  const done: number[] = []
  for (let each = 0; each < 3; each++)
    void machine.scan({ type: 'scan', request, maxBytes: Number.POSITIVE_INFINITY }).then((answer) => done.push(answer.result?.count ?? 0))
  let turns = 0
  for (; done.length < 3; turns++) {
    // Expect one callback for a read, and one that only marks the end of the event-loop iteration.
    expect(clock.turns.length).toBeLessThanOrEqual(2)
    clock.turns.shift()?.()
    // Let the woken read run before the next iteration.
    for (let at = 0; at < 20; at++) await Promise.resolve()
    expect(turns).toBeLessThan(1000)
  }
  expect(new Set(done).size).toBe(1)
  expect(turns).toBeGreaterThan(6)
})

it('a read stops when its caller cancels', async () => {
  const clock = new SlowClock()
  const machine = filled(clock)
  const request = { ...PLAIN_RANGE, key: bytes('k'), rangeEnd: bytes('l'), countOnly: true, minModRevision: 5 }
  const caller: { cancelled: object | null } = { cancelled: null }
  const success = Array.from({ length: 1000 }, () => ({ type: 'range', request }) as const)
  const answers = [
    machine.query({ type: 'txn', txn: { compares: [], success, failure: [] }, caller }).answer,
    machine.query({ type: 'scan', request, maxBytes: Number.POSITIVE_INFINITY, caller }).answer,
  ]
  caller.cancelled = new Error('gone')
  for (let turn = 0; turn < 10; turn++) {
    clock.turns.shift()?.()
    for (let at = 0; at < 20; at++) await Promise.resolve()
  }
  expect(clock.turns).toHaveLength(0)
  for (const answer of answers) await expect(answer).rejects.toMatchObject({ code: 'ABORTED', family: 'refused' })
})

it('hundreds of simultaneous reads start gradually, and all see the state at the time of their call', async () => {
  const clock = new SlowClock()
  const machine = filled(clock)
  const request = { ...PLAIN_RANGE, key: bytes('k'), rangeEnd: bytes('l'), limit: 1 }
  let visited = 0
  const visit = (entries: readonly unknown[]): void => void (visited += entries.length)
  const answers = Array.from({ length: 300 }, () => machine.scan({ type: 'scan', request, maxBytes: Number.POSITIVE_INFINITY, visit }))
  expect(visited).toBeLessThan(10)
  const command = encodeCommand({ type: 'put', stamp: null, key: bytes('k0'), value: bytes('v') })
  machine.applyAtOnce([{ index: asIndex(20_001), term: asTerm(1), timeMs: 20_001, command }])
  const counts = Promise.all(answers).then((all) => new Set(all.map(({ revision }) => revision)).size)
  let isDone = false
  void counts.then(() => (isDone = true))
  while (!isDone) {
    clock.turns.shift()?.()
    for (let at = 0; at < 20; at++) await Promise.resolve()
  }
  expect([await counts, visited]).toEqual([1, 300])
})
