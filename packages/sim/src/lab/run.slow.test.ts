import { describe, expect, it } from 'vitest'
import { RECORDS } from './records.js'
import { runScenario } from './run.js'
import type { Scenario } from './scenario.js'
import { ALL_SCENARIOS } from './suites.js'
import { LabFailure } from './virtual-time.js'

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
const scenario = (run: Scenario['run']): Scenario => ({ name: 'custom', suite: 'network', servers: 1, run })

describe('a lab run', () => {
  it.each(['ManyElections3A', 'UnreliableAgree3C', 'SnapshotInstallUnCrash3D', 'Unreliable4B', 'SnapshotRPC3B'])(
    'gives the same result for the same seed, and a different result for another seed: %s',
    async (name) => {
      const one = ALL_SCENARIOS.find((candidate) => candidate.name === name)
      if (one === undefined) throw new Error(`no scenario ${name}`)
      const first = await runScenario(one, { seed: 7, settle })
      expect(await runScenario(one, { seed: 7, settle })).toEqual(first)
      const { seconds, bytes } = await runScenario(one, { seed: 8, settle })
      expect([seconds, bytes]).not.toEqual([first.seconds, first.bytes])
    },
  )

  it('uses every bit of a large seed', async () => {
    const seeds = [1, 2 ** 21 + 1, 552_606_805, 2 ** 52 + 1, Number.MAX_SAFE_INTEGER]
    const drawn = new Set<number>()
    const draw = scenario(async (lab) => void drawn.add(lab.random.next()))
    for (const seed of seeds) await runScenario(draw, { seed })
    expect(drawn.size).toBe(seeds.length)
  })

  it('gives the same result with either `settle` implementation', async () => {
    const one = ALL_SCENARIOS.find(({ name }) => name === 'Persist13C')
    if (one === undefined) throw new Error('no scenario')
    expect(await runScenario(one, { seed: 3 })).toEqual(await runScenario(one, { seed: 3, settle }))
  })

  it('reports a failure with the time when it happened', async () => {
    const result = await runScenario(
      scenario(async (lab) => {
        await lab.sleep(1500)
        throw new LabFailure('wrong')
      }),
      { seed: 5, settle },
    )
    expect(result).toMatchObject({ pass: false, failure: 'wrong', seconds: 1.5, seed: 5 })
  })

  it('fails a test that takes longer than two minutes', async () => {
    const result = await runScenario(
      scenario((lab) => lab.sleep(120_001)),
      { seed: 1, settle },
    )
    expect(result.failure).toContain('the limit is 120')
  })

  it('has unique scenario names, and records only for scenarios that exist', () => {
    const names = ALL_SCENARIOS.map(({ name, suite }) => `${suite} ${name}`)
    expect(new Set(names).size).toBe(names.length)
    for (const name of Object.keys(RECORDS)) expect(ALL_SCENARIOS.map((one) => one.name)).toContain(name)
  })
})
