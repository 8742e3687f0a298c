import type { BalsaError } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { ManualClock } from '../../testing/memory/manual-clock.js'
import type { CallOptions } from './calls.js'
import { ProposalLine } from './proposal-line.js'

/** The smallest window of a line. */
const WINDOW = 16
const DEADLINE = { timeoutMs: 1000 }

/** Returns a line whose window is full, after a slow command has made it as small as it gets. */
async function fullLine(maxPending: number) {
  const clock = new ManualClock()
  const line = new ProposalLine(clock, maxPending)
  const begun: { name: string; options: CallOptions; finish: () => void }[] = []
  const call = (name: string, options: CallOptions = DEADLINE): Promise<string> =>
    line
      .run(options, (given) => new Promise<string>((resolve) => begun.push({ name, options: given, finish: () => resolve(name) })))
      .catch((error: BalsaError) => error.code)
  const [fast, slow, first] = [call('fast'), call('slow'), call('first', {})]
  for (let count = 1; count < WINDOW; count++) void call('other', {})
  for (const [ms, result] of [
    [1, fast],
    [500, slow],
  ] as const) {
    clock.advance(ms)
    begun.shift()?.finish()
    await result
  }
  const finishFirst = (): Promise<string> => (begun[0]?.finish(), first)
  return { clock, call, finishFirst, later: () => begun.slice(WINDOW) }
}

describe('proposal line', () => {
  it('holds commands while the window is full, and begins them in call order with their first deadline', async () => {
    const { clock, call, finishFirst, later } = await fullLine(100)
    const untilMs = clock.now() + DEADLINE.timeoutMs
    void call('a')
    void call('b')
    clock.advance(100)
    expect(later()).toEqual([])
    await finishFirst()
    expect(later()).toMatchObject([
      { name: 'a', options: { untilMs } },
      { name: 'b', options: { untilMs } },
    ])
  })

  it('counts held commands and those in flight toward the limit', async () => {
    const { call, finishFirst, later } = await fullLine(WINDOW + 1)
    void call('held')
    expect(await call('refused')).toBe('OVERLOADED')
    await finishFirst()
    expect(later()).toMatchObject([{ name: 'held' }])
  })

  it('never begins a held command that has timed out or been aborted, and frees its place', async () => {
    const { clock, call, finishFirst, later } = await fullLine(WINDOW + 2)
    const controller = new AbortController()
    const ended = [call('late'), call('aborted', { signal: controller.signal })]
    controller.abort()
    clock.advance(DEADLINE.timeoutMs)
    expect(await Promise.all(ended)).toEqual(['DEADLINE', 'ABORTED'])
    void call('next')
    await finishFirst()
    expect(later()).toMatchObject([{ name: 'next' }])
  })
})
