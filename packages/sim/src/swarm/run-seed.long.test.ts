import { BalsaError } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { type Profile } from './plan.js'
import { runSeed, type RunOptions, type SeedReport } from './run-seed.js'
import { steadyLoad } from './steady-load.js'

const replay = (seed: number): string => `again: npm run sim -- --replay ${seed}`

async function traced(seed: number, options: RunOptions): Promise<{ readonly report: SeedReport; readonly trace: string }> {
  const lines: string[] = []
  const report = await runSeed(seed, { globals: globalThis, ...options, onTrace: (line) => lines.push(line) })
  return { report, trace: lines.join('\n') }
}

describe('a simulated run', () => {
  it('produces the same trace and report for the same seed, byte for byte', async () => {
    for (const seed of [3, 8, 21]) {
      const first = await traced(seed, {})
      const second = await traced(seed, {})
      expect(second.trace === first.trace, replay(seed)).toBe(true)
      expect(second.report, replay(seed)).toEqual(first.report)
      expect(first.trace.length, replay(seed)).toBeGreaterThan(1000)
    }
  })

  it('produces the same trace when promises are drained with setImmediate', async () => {
    const settle = (then: () => void): void => void setImmediate(then)
    for (const seed of [2, 12, 23]) {
      const own = await traced(seed, {})
      const exact: string[] = []
      await runSeed(seed, { settle, onTrace: (line) => exact.push(line) })
      expect(exact.join('\n') === own.trace, replay(seed)).toBe(true)
    }
  })

  it('rejects a `settle` that returns a promise instead of calling back', async () => {
    const returnsPromise = (() => Promise.resolve()) as unknown as () => void
    const { violation } = await runSeed(2, { settle: returnsPromise })
    expect(violation?.message).toContain('settle takes a callback and returns no promise')
  })

  it('needs fewer proposal batches with a group commit delay, and finds no violation', async () => {
    // Run without faults, because they would strike at different moments in the two runs and distort the comparison.
    const roundsPerCall = async (seed: number, gatherMs: number): Promise<number> => {
      const load = { clients: 10, callsPerSecond: 2000, seconds: 2 }
      const { trace, report } = await traced(seed, { profile: 'load', adjust: (plan) => ({ ...steadyLoad(plan, load), gatherMs }) })
      expect(report.violation, `seed ${seed}`).toBeNull()
      return trace.split('propose').length / report.operations.ok
    }
    for (const seed of [1, 2, 3]) expect(await roundsPerCall(seed, 5), `seed ${seed}`).toBeLessThan(0.8 * (await roundsPerCall(seed, 0)))
  })

  it('produces a different trace for another seed', async () => {
    const [one, other] = await Promise.all([runSeed(101), runSeed(102)])
    expect(one.traceHash).not.toBe(other.traceHash)
  })

  it.each<Profile>(['default', 'elections', 'disk', 'snapshots', 'network', 'membership', 'store', 'calm'])(
    'finds no violation with the profile %s',
    async (profile) => {
      for (const seed of [900, 901]) {
        const { violation, operations } = await runSeed(seed, { profile, globals: globalThis })
        expect(violation, `${replay(seed)} --profile ${profile}`).toBeNull()
        expect(operations.ok, `seed ${seed}`).toBeGreaterThan(0)
      }
    },
  )

  it('detects the use of real time or real randomness', async () => {
    const forbiddenCalls: (() => unknown)[] = [
      () => Date.now(),
      () => Math.random(),
      () => new WeakRef({}),
      () => setTimeout(() => undefined, 1),
      () => performance.now(),
    ]
    for (const call of forbiddenCalls) {
      const { violation } = await runSeed(4, {
        globals: globalThis,
        onTrace: (line) => {
          if (line.includes('propose')) call()
        },
      })
      expect(violation?.invariant, String(call)).toBe('only-virtual-time')
    }
    expect(Date.now()).toBeGreaterThan(0)
    expect(Math.random()).toBeLessThan(1)
  })

  it('blames an unhandled rejection on the run that caused it, not on the next one', async () => {
    const options: RunOptions = { profile: 'calm', globals: globalThis, adjust: (plan) => ({ ...plan, chaosMs: 100 }) }
    const leak = (line: string): void => {
      if (line.includes(' heal ')) void Promise.reject(new Error('leaked'))
    }
    const leaking = await runSeed(1, { ...options, onTrace: leak })
    const next = await runSeed(2, options)
    expect(leaking.violation).toMatchObject({ invariant: 'no-unhandled-rejection', message: expect.stringContaining('leaked') })
    expect(next.violation).toBeNull()
  })

  it("reports a violation's message with the end of the trace", async () => {
    const { violation } = await runSeed(4, {
      onTrace: (line) => {
        if (line.includes('leader')) throw new BalsaError('INVARIANT', 'planted')
      },
    })
    expect(violation?.message).toContain('planted')
    expect(violation?.tail.length).toBeGreaterThan(5)
  })
})
