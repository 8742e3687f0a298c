// @ts-check
/** Runs steady loads on one build, and prints the outcomes as JSON. Arguments: the build's checkout, a seed, and the loads' names. */
import { SeededRandom } from '@balsa/raft'
import { STEADY_LOADS } from './steady-loads.mjs'
import { loadBuild, VirtualStore } from './virtual-store.mjs'

const LIMIT_MS = 120_000

const [checkout = '', seed = '', ...names] = process.argv.slice(2)
const build = await loadBuild(checkout)

/** @param {import('./steady-loads.mjs').Stream} stream @param {number} seconds @param {SeededRandom} random */
function arrivalsOf({ perSecond, isRegular = false, fromMs = 0 }, seconds, random) {
  const gapMs = 1000 / perSecond
  const nextGapMs = () => (isRegular ? gapMs * (0.9 + random.next() / 5) : -gapMs * Math.log(1 - random.next()))
  const arrivals = []
  for (let atMs = fromMs + gapMs * random.next(); atMs < 1000 * seconds; atMs += nextGapMs()) arrivals.push(atMs)
  return arrivals
}

/** @param {import('./steady-loads.mjs').SteadyLoad} load */
async function measure({ roundTripsMs, seconds, member, prepare, streams, verify }) {
  const world = new VirtualStore(build, Number(seed), {}, member)
  await world.run(world.start(), LIMIT_MS)
  const connecting = roundTripsMs.map((roundTripMs) => world.connect({ dialer: world.newLink({ roundTripMs }) }))
  const stores = await world.run(Promise.all(connecting), LIMIT_MS)
  const observer = await world.run(world.connect(), LIMIT_MS)
  if (prepare !== undefined) await world.run(prepare(observer), LIMIT_MS)
  // Everything is drawn before the calls begin, so that all builds get the same calls at the same times.
  const random = new SeededRandom(Number(seed))
  const running = stores.flatMap((store, process) =>
    streams(process, random).map(async (stream) => {
      const calls = arrivalsOf(stream, seconds, random).map(async (atMs, at) => {
        await world.sleep(atMs)
        /** @type {number[]} */
        const stepsMs = []
        /** @type {import('./steady-loads.mjs').Step} */
        const step = (call) => {
          const startMs = world.clock.now()
          return call.finally(() => stepsMs.push(world.clock.now() - startMs))
        }
        const failure = await step(stream.call(store, `${process}/${at}`, step)).then(() => null, String)
        return { failure, waitMs: Math.max(...(stepsMs.length > 1 ? stepsMs.slice(0, -1) : stepsMs)) }
      })
      return { process, name: stream.name, role: stream.role, calls: await Promise.all(calls) }
    }),
  )
  const outcomes = await world.run(Promise.all(running), LIMIT_MS)
  const busy = outcomes.flatMap(({ role, calls }) => (role === 'busy' ? calls : []))
  if (verify !== undefined && busy.every(({ failure }) => failure === null)) await world.run(verify(observer, busy.length), LIMIT_MS)
  return outcomes
}

/** @type {Record<string, unknown>} */
const outcomes = {}
for (const load of STEADY_LOADS) if (names.includes(load.name)) outcomes[load.name] = await measure(load)
console.log(JSON.stringify(outcomes))
