import process from 'node:process'
import { BalsaError, SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { type Reaction, ScriptedCluster } from './scripted-cluster.test-support.js'

const FIRST_SEED = Number(process.env['BALSA_SEED'] ?? 1)
const SEEDS = process.env['BALSA_SEED'] === undefined ? 100 : 1

type Outcome = 'acknowledged' | 'refused' | 'unknown'

const refusals: Reaction[] = (['OVERLOADED', 'UNAVAILABLE', 'NO_LEADER', 'LEADERSHIP_LOST', 'STOPPED', 'OUTCOME_UNKNOWN'] as const).map(
  (code) => ({
    refuse: new BalsaError(code, 'scripted'),
  }),
)

function disturb(cluster: ScriptedCluster, random: SeededRandom, rate: number): void {
  const endpoints = [...cluster.members.keys()]
  cluster.script(() => {
    if (!random.bool(rate)) return 'serve'
    const others: Reaction[] = [
      'ignore',
      'executeMutely',
      'executeAndBreak',
      'break',
      { answerAfterMs: random.int(3000) },
      { executeAfterMs: random.int(9000) },
    ]
    return random.pick([...others, ...refusals])
  })
  const change = (): void => {
    if (random.bool(0.5)) cluster.leader = random.bool(0.2) ? null : random.pick(endpoints)
    if (random.bool(0.1)) cluster.timeOffsetMs += 200_000
    if (random.bool(0.3)) cluster.member(random.pick(endpoints)).breakConnections()
    if (disturbing) cluster.clock.setTimer(random.int(1500), change)
  }
  let disturbing = true
  change()
  cluster.clock.setTimer(25_000, () => {
    disturbing = false
    cluster.script(() => 'serve')
    cluster.leader = random.pick(endpoints)
  })
}

async function run(seed: number): Promise<Record<Outcome, number>> {
  const cluster = new ScriptedCluster(['a:1', 'b:1', 'c:1'], seed)
  const random = new SeededRandom(seed)
  const outcomes = new Map<string, Outcome>()
  const counts: Record<Outcome, number> = { acknowledged: 0, refused: 0, unknown: 0 }
  disturb(cluster, random, 0.25)

  const writer = async (name: string): Promise<void> => {
    const client = cluster.client({ attemptTimeoutMs: 200 + random.int(1500), sessionTtlMs: 5000 })
    for (let round = 0; round < 25; round++) {
      const burst = Array.from({ length: 1 + random.int(4) }, async (_, at) => {
        const token = `<${name}.${round}.${at}>`
        const controller = new AbortController()
        if (random.bool(0.1)) cluster.clock.setTimer(random.int(2000), () => controller.abort())
        try {
          await client.append(`key${random.int(3)}`, token, { deadlineMs: 50 + random.int(9000), signal: controller.signal })
          outcomes.set(token, 'acknowledged')
        } catch (error) {
          if (!(error instanceof BalsaError) || error.family === 'fatal') throw error
          outcomes.set(token, error.family)
        }
      })
      await Promise.all(burst)
      await new Promise<void>((resolve) => cluster.clock.setTimer(random.int(100), resolve))
    }
    await client.close()
  }
  await cluster.settle(Promise.all(['w', 'x', 'y', 'z'].map(writer)))

  const everything = [0, 1, 2].map((key) => cluster.value(`key${key}`) ?? '').join('')
  for (const [token, outcome] of outcomes) {
    const times = everything.split(token).length - 1
    const allowed = outcome === 'acknowledged' ? [1] : outcome === 'refused' ? [0] : [0, 1]
    if (!allowed.includes(times)) {
      throw new Error(
        `${token} was ${outcome} and is there ${times} times; replay: BALSA_SEED=${seed} npx vitest run packages/client/src/exactly-once`,
      )
    }
    counts[outcome] += 1
  }
  return counts
}

describe('exactly once under random faults', () => {
  it(`applies acknowledged writes once, refused ones never, unknown ones at most once (seeds ${FIRST_SEED} to ${FIRST_SEED + SEEDS - 1})`, async () => {
    const sum: Record<Outcome, number> = { acknowledged: 0, refused: 0, unknown: 0 }
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const counts = await run(seed)
      for (const outcome of Object.keys(sum) as Outcome[]) sum[outcome] += counts[outcome]
    }
    // Each kind of outcome must occur often, or the test would prove nothing.
    if (SEEDS > 1) for (const outcome of Object.keys(sum) as Outcome[]) expect(sum[outcome]).toBeGreaterThan(50)
  })
})
