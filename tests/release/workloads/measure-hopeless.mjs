// @ts-check
/**
 * One process increments a key, and a second updates it with a function that awaits 5 ms, each 50 times a second. Further processes repeat
 * an update that awaits 100 ms, and so cannot win. Prints the second process's outcome as JSON. Arguments: a checkout, a seed, and the
 * number of further processes.
 */
import { SeededRandom } from '@balsa/raft'
import { loadBuild, VirtualStore } from './virtual-store.mjs'

const [CALLS, GAP_MS, LIMIT_MS] = [750, 20, 120_000]
const [checkout = '', seed = '', hopeless = ''] = process.argv.slice(2)
const world = new VirtualStore(await loadBuild(checkout), Number(seed), {}, { count: 1 })
const { clock } = world
await world.run(world.start(), LIMIT_MS)
const connect = () => world.run(world.connect({ dialer: world.newLink({ roundTripMs: 0.2 }, 0), deadlineMs: 10_000 }), LIMIT_MS)

/** @param {import('@balsa/kv').Store} store @param {number} awaitMs */
const update = (store, awaitMs) => store.json().update('k', (n = 0) => world.sleep(awaitMs).then(() => Number(n) + 1))

/** Resolves to the time of each call, or Infinity if it failed. @param {() => Promise<unknown>} call */
function timesOf(call) {
  const timed = async (/** @type {unknown} */ _, /** @type {number} */ at) => {
    await world.sleep((at + random.next()) * GAP_MS)
    const startMs = clock.now()
    return call().then(
      () => clock.now() - startMs,
      () => Infinity,
    )
  }
  return Promise.all(Array.from({ length: CALLS }, timed))
}

const random = new SeededRandom(Number(seed))
const [counter, updater] = [await connect(), await connect()]
const rivals = []
while (rivals.length < Number(hopeless)) rivals.push(await connect())
const untilMs = clock.now() + CALLS * GAP_MS
const losing = rivals.map(async (store) => {
  while (clock.now() < untilMs) await update(store, 100).catch(() => undefined)
})
const calls = Promise.all([timesOf(() => update(updater, 5)), timesOf(() => counter.increment('k')), ...losing])
const [timesMs] = await world.run(calls, LIMIT_MS)
timesMs.sort((a, b) => a - b)
console.log(JSON.stringify({ failed: timesMs.filter((ms) => ms === Infinity).length, medianMs: timesMs[CALLS / 2] }))
