import { describe, expect, it } from 'vitest'
import { GENERIC_2025, GENERIC_CLASSIC } from './kv-generic.js'
import { KV_2025_SCENARIOS } from './kv-suite-2025.js'
import { KV_CLASSIC_SCENARIOS } from './kv-suite-classic.js'
import { KvTest } from './kv-test.js'
import { RSM_SCENARIOS } from './rsm-suite.js'
import { runScenario } from './run.js'
import { check, type Scenario } from './scenario.js'

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
const ALL = [...RSM_SCENARIOS, ...KV_2025_SCENARIOS, ...KV_CLASSIC_SCENARIOS]
const QUICK = [
  'Basic4A',
  'LeaderPartition4A',
  'RestartReplay4A',
  'Snapshot4C',
  'OnePartition4B',
  'Unreliable4B',
  'SnapshotRPC4C',
  'SnapshotSize4C',
  'SnapshotUnreliableRecover4C',
  'OnePartition3A',
  'UnreliableOneKey3A',
  'SnapshotRPC3B',
]

function named(name: string): Scenario {
  const scenario = ALL.find((one) => one.name === name)
  if (scenario === undefined) throw new Error(`no scenario ${name}`)
  return scenario
}

async function expectPass(name: string, seed: number): Promise<void> {
  const result = await runScenario(named(name), { seed, settle })
  expect(result, `again: npm run lab -- --filter ${name} --seed ${seed}`).toMatchObject({ failure: '' })
}

describe('the service suites', () => {
  it('has all 17 variants of the generic scenario, in both the 2025 and the classic form', () => {
    expect([GENERIC_2025.length, GENERIC_CLASSIC.length]).toEqual([17, 17])
  })

  it.each(QUICK)('passes the scenario %s', async (name) => {
    for (const seed of [1, 2]) await expectPass(name, seed)
  })

  // Regression: a rounding error kept a follower's ReadIndex timeout from expiring, so it ticked forever at one instant.
  it('OnePartition4B terminates with seed 1', () => expectPass('OnePartition4B', 1))

  // Regression: a leader retained its log for a follower that was receiving a snapshot, even after it had stepped down.
  it('the log of a former leader is trimmed with seed 1', () => expectPass('SnapshotUnreliableRecoverConcurrentPartitionLinearizable4C', 1))

  it.each(['Speed4B', 'Speed4C', 'Speed3A', 'Speed3B'])('%s needs three RPCs per operation', async (name) => {
    const { failure, rpcs, notes } = await runScenario(named(name), { seed: 1, settle })
    expect(failure).toBe('')
    expect(rpcs).toBeLessThanOrEqual(3032)
    expect(Number(/in ([\d.]+) s/.exec(notes[0] ?? '')?.[1])).toBeLessThanOrEqual(1.1)
  })

  it('fails a scenario whose service loses a write', async () => {
    const forgetful: Scenario = {
      name: 'forgetful',
      suite: 'kv-classic',
      servers: 3,
      async run(lab) {
        const test = await KvTest.open(lab, { servers: 3, reliable: true, maxLogBytes: -1 })
        const clerk = test.classicClerk()
        await clerk.put('k', 'a')
        for (const server of test.group.servers) {
          test.group.crash(server)
          server.persister.entries.length = 0
        }
        await test.group.startAll()
        check((await clerk.get('k')) === 'a', 'the write is lost')
      },
    }
    expect((await runScenario(forgetful, { seed: 1, settle })).failure).toContain('the write is lost')
  })
})
