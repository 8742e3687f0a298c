/** Generates an application from a seed, runs it on the adapters and on the Redis packages, and compares what it sees. */
import assert from 'node:assert/strict'
import { SeededRandom } from '@balsa/raft'
import { compareLimits, drawLimitPlan, runLimits } from './limits.mjs'
import { drawIdlePlan, drawSessionPlan } from './session-plans.mjs'
import { compareSessions, runSessions } from './sessions.mjs'
import { balsaSide, inVirtualTime, redisSide } from './sides.mjs'

const KINDS = {
  sessions: { draw: drawSessionPlan, run: runSessions, compare: compareSessions },
  'idle sessions': { draw: drawIdlePlan, run: runSessions, compare: compareSessions },
  limits: { draw: drawLimitPlan, run: runLimits, compare: compareLimits },
}

/** The seeds in BALSA_SEED, or else the first `count`. */
export const seedsUpTo = (count) => process.env['BALSA_SEED']?.split(',').map(Number) ?? Array.from({ length: count }, (_, at) => at + 1)

/** Returns the first difference that the manual does not allow, with the plan up to its step, or null. */
export async function findDifference({ load, loadBalsa, endpoint }, kind, seed) {
  const { draw, run, compare } = KINDS[kind]
  const plan = draw(new SeededRandom(seed))
  // The first run decides how long each pause is, and the second repeats that.
  const pausesMs = []
  const ours = await inVirtualTime(await balsaSide(loadBalsa), (side) => run(plan, side, load, pausesMs))
  const startMs = performance.now()
  const theirs = await inVirtualTime(await redisSide(load, endpoint), (side) => run(plan, side, load, pausesMs))
  const difference = compare(plan, ours, theirs, performance.now() - startMs)
  return difference && { ...difference, plan: { ...plan, steps: plan.steps.slice(0, difference.step + 1) } }
}

export async function assertAlike(setup, kind, seeds) {
  for (const seed of seeds) {
    const replay = `Replay: BALSA_SEED=${seed} node --test tests/release/generated-applications.test.mjs`
    const difference = await findDifference(setup, kind, seed).catch((cause) => Promise.reject(new Error(replay, { cause })))
    if (difference !== null) assert.fail(`${JSON.stringify(difference)}\n${replay}`)
  }
}
