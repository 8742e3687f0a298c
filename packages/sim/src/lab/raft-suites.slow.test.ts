import { describe, expect, it } from 'vitest'
import { RaftService } from './raft-service.js'
import { ELECTION_SCENARIOS } from './raft-suite-elections.js'
import { LOG_SCENARIOS } from './raft-suite-log.js'
import { PERSISTENCE_SCENARIOS } from './raft-suite-persistence.js'
import { SNAPSHOT_SCENARIOS } from './raft-suite-snapshots.js'
import { RaftTest } from './raft-test.js'
import { runScenario, type ScenarioResult } from './run.js'
import type { Lab, Scenario } from './scenario.js'

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
const ALL = [...ELECTION_SCENARIOS, ...LOG_SCENARIOS, ...PERSISTENCE_SCENARIOS, ...SNAPSHOT_SCENARIOS]
const QUICK = [
  'InitialElection3A',
  'BasicAgree3B',
  'RPCBytes3B',
  'Count3B',
  'Backup3B',
  'Persist13C',
  'UnreliableAgree3C',
  'SnapshotInit3D',
]

function named(name: string): Scenario {
  const scenario = ALL.find((one) => one.name === name)
  if (scenario === undefined) throw new Error(`no scenario ${name}`)
  return scenario
}

const run = (name: string, seed: number): Promise<ScenarioResult> => runScenario(named(name), { seed, settle })
const custom = (test: (lab: Lab) => Promise<void>): Promise<ScenarioResult> =>
  runScenario({ name: 'custom', suite: 'raft', servers: 3, run: test }, { seed: 1, settle })

describe('the Raft suites', () => {
  it('has the 28 Raft tests of the course', () => expect(ALL).toHaveLength(28))

  it.each(QUICK)('passes the scenario %s', async (name) => {
    for (const seed of [1, 2]) {
      expect(await run(name, seed), `again: npm run lab -- --filter ${name} --seed ${seed}`).toMatchObject({ failure: '' })
    }
  })

  // With these seeds, agreement within ten seconds depends on retrying lost requests.
  it.each([13, 19, 31, 32, 42, 52])('Figure8Unreliable3C reaches its final agreement with seed %i', async (seed) => {
    expect(await run('Figure8Unreliable3C', seed)).toMatchObject({ failure: '' })
  })
})

describe('the tester', () => {
  it('fails a run whose log has entries other than the commands, such as a no-op', async () => {
    const result = await custom(async (lab) => {
      const t = await RaftTest.open(lab, { servers: 3, core: { noop: true } })
      if ((await t.agree(100, 3, false)) !== 1) throw new Error('not index 1')
    })
    expect(result.failure).toContain('out of order: 2 applied after 0')
  })

  it('fails the leader and agreement checks when no majority is connected', async () => {
    const isolated = async (lab: Lab): Promise<RaftTest> => {
      const t = await RaftTest.open(lab, { servers: 3 })
      const leader = await t.leader()
      t.disconnect(...t.all)
      t.connect(leader + 1)
      return t
    }
    const leader = await custom(async (lab) => {
      await (await isolated(lab)).leader()
    })
    expect(leader.failure).toContain('got none')
    expect(leader.seconds).toBeGreaterThan(4.5)
    const agreement = await custom(async (lab) => {
      await (await isolated(lab)).agree(1, 1, true)
    })
    expect(agreement.failure).toContain('within 10 s')
  })

  it('fails an agreement that needs more servers than are connected', async () => {
    const result = await custom(async (lab) => {
      const t = await RaftTest.open(lab, { servers: 3 })
      const leader = await t.leader()
      t.disconnect(leader + 1)
      await t.agree(1, 3, false)
    })
    expect(result.failure).toContain('failed to reach agreement at index 1')
  })

  it('rejects a gap in the applied indexes, and reports every applied value', () => {
    const told: number[] = []
    const service = new RaftService(true, (index) => told.push(index))
    const command = Uint8Array.of(1, ...new Uint8Array(8))
    const at = (index: number) => ({ index, term: 1, timeMs: 0, command }) as Parameters<RaftService['apply']>[0][number]
    service.apply([at(1), at(2)])
    expect(() => service.apply([at(4)])).toThrow('out of order')
    expect(told).toEqual([1, 2])
    for (let index = 3; index <= 9; index++) service.apply([at(index)])
    expect(service.wantsSnapshot()).toBe(true)
  })
})
