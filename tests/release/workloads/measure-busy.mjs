// @ts-check
/**
 * Runs loads on a busy key, and prints the outcomes as JSON. Arguments: checkouts, a seed, and the loads' names. The checkouts are a list
 * like PATH: that of the members, and then those that the processes take in turn, if they differ.
 */
import assert from 'node:assert/strict'
import { delimiter } from 'node:path'
import { SeededRandom } from '@balsa/raft'
import { BUSY_LOADS, jsonOf } from './busy-keys.mjs'
import { loadBuild, VirtualStore } from './virtual-store.mjs'

const LIMIT_MS = 120_000
const DEADLINE_MS = 2000
const BYSTANDER_GAP_MS = 50

const [checkouts = '', seed = '', ...names] = process.argv.slice(2)
const [checkout = '', ...others] = checkouts.split(delimiter)
const build = await loadBuild(checkout)
const clientBuilds = others.length > 0 ? await Promise.all(others.map(loadBuild)) : [build]

/** @param {number} perSecond @param {number} runMs @param {SeededRandom} random */
function arrivalsOf(perSecond, runMs, random) {
  const nextGapMs = () => (-1000 / perSecond) * Math.log(1 - random.next())
  const arrivals = []
  for (let atMs = nextGapMs(); atMs < runMs; atMs += nextGapMs()) arrivals.push(atMs)
  return arrivals
}

/**
 * Repeats `step`, and resolves to its longest time.
 * @param {VirtualStore} world @param {number} runMs @param {() => Promise<unknown>} step
 */
async function longestWaitOf(world, runMs, step) {
  const { clock } = world
  let longestMs = 0
  for (const untilMs = clock.now() + runMs; clock.now() < untilMs; await world.sleep(BYSTANDER_GAP_MS)) {
    const madeMs = clock.now()
    await step()
    longestMs = Math.max(longestMs, clock.now() - madeMs)
  }
  return longestMs
}

/** @param {import('./busy-keys.mjs').BusyLoad} load */
async function measure({ members, roundTripsMs, rate, change, runMs }) {
  const world = new VirtualStore(build, Number(seed), {}, { count: members })
  const { clock } = world
  await world.run(world.start(), LIMIT_MS)
  const connecting = roundTripsMs.map((roundTripMs, at) =>
    world.connect({ dialer: world.newLink({ roundTripMs }, at), deadlineMs: DEADLINE_MS }, clientBuilds[at % clientBuilds.length]),
  )
  const stores = await world.run(Promise.all(connecting), LIMIT_MS)
  const observer = await world.run(world.connect(), LIMIT_MS)
  const entries = async () => (await world.run(observer.status(), LIMIT_MS)).appliedIndex
  const [entriesBefore, untilMs] = [await entries(), clock.now() + runMs]
  const random = new SeededRandom(Number(seed))
  /** @type {import('@balsa/raft').BalsaError[]} */
  const errors = []
  let [succeeded, inTime] = [0, 0]

  const running = stores.map(async (store, process) => {
    const call = async (/** @type {number} */ at) => {
      try {
        await change(store, `${process}/${at}`)
        succeeded += 1
        inTime += Number(clock.now() <= untilMs)
      } catch (error) {
        errors.push(/** @type {import('@balsa/raft').BalsaError} */ (error))
      }
    }
    if (rate === 'loop') for (let at = 0; clock.now() < untilMs; at++) await call(at)
    else await Promise.all(arrivalsOf(rate, runMs, random).map((atMs, at) => world.sleep(atMs).then(() => call(at))))
  })
  // The nearest process also writes another key, and a store without updates reads the busy one.
  const bystander = longestWaitOf(world, runMs, () => Promise.all([stores[0]?.put('other', ''), observer.get('k')]))
  const [bystanderMs] = await world.run(Promise.all([bystander, ...running]), LIMIT_MS)

  const extra = ((await world.run(jsonOf(observer).get('k'), LIMIT_MS))?.n ?? 0) - succeeded
  const unknown = errors.filter(({ family }) => family === 'unknown').length
  assert.ok(extra >= 0 && extra <= unknown, `each success counts once, but ${extra} writes are unexplained`)
  return {
    succeeded,
    failed: errors.length,
    perSecond: (1000 * inTime) / runMs,
    entries: (await entries()) - entriesBefore,
    bystanderMs,
  }
}

/** @type {Record<string, unknown>} */
const outcomes = {}
for (const load of BUSY_LOADS) if (names.includes(load.name)) outcomes[load.name] = await measure(load)
console.log(JSON.stringify(outcomes))
