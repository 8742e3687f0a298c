// @ts-check
/** One application instance of bench/embedded.mjs. It opens the store that its argument describes and runs the loads it is sent. */
import { connect, openStore } from 'balsa'

const VALUE = new Uint8Array(256).fill(120)
const options = JSON.parse(process.argv[2] ?? '{}')
const store = await ('endpoints' in options ? connect(options) : openStore(options))
let next = 0

/** @param {{ operation: 'put' | 'get', callers: number, ms: number }} load */
async function run({ operation, callers, ms }) {
  const [startMs, first] = [performance.now(), next]
  const caller = async () => {
    while (performance.now() - startMs < ms) {
      const key = `bench/${String(next++ % 10_000).padStart(22, '0')}`
      await (operation === 'put' ? store.put(key, VALUE) : store.get(key))
    }
  }
  await Promise.all(Array.from({ length: callers }, caller))
  process.send?.({ perSecond: (1000 * (next - first)) / (performance.now() - startMs), rss: process.memoryUsage.rss() })
}

process.on('message', (load) => void run(/** @type {Parameters<typeof run>[0]} */ (load)))
process.on('disconnect', () => process.exit())
process.send?.({ perSecond: 0, rss: process.memoryUsage.rss() })
