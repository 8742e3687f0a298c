// @ts-check
/** Runs workloads on one build, and prints their outcomes as JSON. Arguments: the build's checkout, a seed, and the workloads' names. */
import { SeededRandom } from '@balsa/raft'
import { loadBuild, VirtualStore } from './virtual-store.mjs'
import { WORKLOADS } from './workloads.mjs'

/** @typedef {{ virtualMs: number, failure: string | null }} Outcome */

const LIMIT_MS = 120_000

const [checkout = '', seed = '', ...names] = process.argv.slice(2)
const build = await loadBuild(checkout)

/** @param {import('./workloads.mjs').Workload} workload @returns {Promise<Outcome>} */
async function measure({ link = {}, client, prepare, run }) {
  const world = new VirtualStore(build, Number(seed), link)
  await world.run(world.start(), LIMIT_MS)
  const random = new SeededRandom(Number(seed))
  /** @param {number} from @param {number} to */
  const between = (from, to) => from + Math.floor(random.next() * (to - from + 1))
  const context = { world, between, store: await world.run(world.connect(client), LIMIT_MS) }
  if (prepare !== undefined) await world.run(prepare(context), LIMIT_MS)
  const startMs = world.clock.now()
  const failure = await world.run(run(context), LIMIT_MS).then(() => null, String)
  return { virtualMs: world.clock.now() - startMs, failure }
}

/** @type {Record<string, Outcome>} */
const outcomes = {}
for (const workload of WORKLOADS) if (names.includes(workload.name)) outcomes[workload.name] = await measure(workload)
console.log(JSON.stringify(outcomes))
