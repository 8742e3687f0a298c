import { getEventListeners } from 'node:events'
import { describe, expect, it } from 'vitest'
import { ManualClock } from '../../testing/memory/manual-clock.js'
import type { CancelReason } from './calls.js'
import { CallGuards, cancelled, cancelledUnknown, stopped } from './calls.js'

function setUp(): { clock: ManualClock; guards: CallGuards; ended: CancelReason[]; call: { cancel(reason: CancelReason): void } } {
  const clock = new ManualClock(1000)
  const ended: CancelReason[] = []
  return { clock, guards: new CallGuards(clock), ended, call: { cancel: (reason) => ended.push(reason) } }
}

describe('CallGuards', () => {
  it('creates no guard for a call without a deadline or a signal', () => {
    const { guards, call } = setUp()
    expect(guards.guard(call, {})).toBeNull()
    expect(guards.refusal({})).toBeNull()
  })

  it('refuses a call that has already expired or been aborted', () => {
    const { guards } = setUp()
    expect(guards.refusal({ untilMs: 1000 })?.code).toBe('DEADLINE')
    expect(guards.refusal({ timeoutMs: 0 })?.code).toBe('DEADLINE')
    expect(guards.refusal({ untilMs: 1001 })).toBeNull()
    const refusal = guards.refusal({ signal: AbortSignal.abort('enough') })
    expect(refusal?.code).toBe('ABORTED')
    expect(refusal?.cause).toBe('enough')
  })

  it('refuses a NaN time limit, which would break the deadlines of other calls', () => {
    const { guards } = setUp()
    expect([{ timeoutMs: Number.NaN }, { untilMs: Number.NaN }].map((options) => guards.refusal(options)?.code)).toEqual([
      'INVALID',
      'INVALID',
    ])
  })

  it('refuses unknown options, so that a misspelled limit is not ignored', () => {
    const { guards } = setUp()
    expect(guards.refusal({ timeoutms: 5 } as object)).toMatchObject({
      code: 'INVALID',
      message: expect.stringContaining('mean timeoutMs?'),
    })
    expect(guards.refusal(null as never)).toMatchObject({ code: 'INVALID' })
  })

  it('cancels a call shortly after its deadline, never before', () => {
    const { clock, guards, ended, call } = setUp()
    guards.guard(call, { timeoutMs: 100 })
    clock.advance(99)
    expect(ended).toEqual([])
    clock.advance(9)
    expect(ended).toEqual(['DEADLINE'])
    expect(clock.pending).toBe(0)
  })

  it('cancels a call at the earlier of its deadline and its timeout', () => {
    const { clock, guards, ended, call } = setUp()
    guards.guard(call, { untilMs: 1050, timeoutMs: 500 })
    clock.advance(60)
    expect(ended).toEqual(['DEADLINE'])
  })

  it('uses one timer for all calls, and does not reset it when calls end', () => {
    const { clock, guards, ended, call } = setUp()
    const watching = Array.from({ length: 100 }, (_, at) => guards.guard(call, { timeoutMs: 500 + at }))
    expect(clock.pending).toBe(1)
    expect(guards.pending).toBe(100)
    for (const guard of watching) guard?.release()
    expect(guards.pending).toBe(0)
    expect(clock.pending).toBe(1)
    clock.advance(1000)
    expect(clock.pending).toBe(0)
    expect(ended).toEqual([])
  })

  it('cancels each call at its own deadline, in any order of registration', () => {
    const { clock, guards, ended, call } = setUp()
    for (const timeoutMs of [300, 100, 500, 200]) guards.guard(call, { timeoutMs })
    for (const count of [1, 2, 3, 3, 4]) {
      clock.advance(108)
      expect(ended).toHaveLength(count)
      expect(clock.pending).toBe(count < 4 ? 1 : 0)
    }
  })

  it('leaves no timer after stop', () => {
    const { clock, guards, call } = setUp()
    guards.guard(call, { timeoutMs: 100 })?.release()
    guards.stop()
    expect(clock.pending).toBe(0)
  })

  it('cancels a call only once if it has both a signal and a deadline', () => {
    const { clock, guards, ended, call } = setUp()
    const controller = new AbortController()
    guards.guard(call, { signal: controller.signal, timeoutMs: 100 })
    controller.abort()
    clock.advance(1000)
    expect(ended).toEqual(['ABORTED'])
  })

  it('adds only one listener to a shared signal, which avoids the leak warning of Node.js', () => {
    const { guards, call } = setUp()
    const { signal } = new AbortController()
    const all = Array.from({ length: 20 }, () => guards.guard(call, { signal }))
    expect(getEventListeners(signal, 'abort').length).toBe(1)
    for (const guard of all) guard?.release()
    expect(getEventListeners(signal, 'abort').length).toBe(0)
  })

  it("ignores an abort after the call's guard is released", () => {
    const { guards, ended, call } = setUp()
    const controller = new AbortController()
    guards.guard(call, { signal: controller.signal })?.release()
    controller.abort()
    expect(ended).toEqual([])
  })
})

it('cancellation errors state whether the command can still be applied', () => {
  expect(cancelled('ABORTED', undefined).outcome).toBe('not-applied')
  expect(cancelledUnknown('DEADLINE', undefined)).toMatchObject({ code: 'OUTCOME_UNKNOWN', outcome: 'unknown' })
  expect(stopped().outcome).toBe('not-applied')
})
