// @ts-check
/** One member for bench/replicate.mjs. It runs each task that its parent sends, and responds with the result. */
import { monitorEventLoopDelay } from 'node:perf_hooks'

const { release, ...options } = JSON.parse(process.argv[2] ?? '')
/** @type {typeof import('balsa')} */
const { replicate } = await import(release)
const initial = { n: 0, text: '', queue: /** @type {unknown[]} */ ([]), records: new Map() }
/** @type {Record<string, (state: typeof initial, ...args: any[]) => unknown>} */
const commands = {
  add: (state) => ++state.n,
  write: (state) => void (state.text = String(++state.n).padEnd(20_000)),
  shift: ({ queue }) => queue.push(queue.shift()),
  find: ({ queue }) => queue.find((item) => /** @type {{ n: number }} */ (item).n < 0),
  rollback({ records }) {
    records.delete('key-5')
    throw new RangeError('undone')
  },
  enqueue({ queue }) {
    for (let left = 1000; left > 0; left--) queue.push({ n: queue.length })
  },
  /** Adds 1,000 records that take 200 bytes each in a snapshot. */
  insert({ records }) {
    for (let left = 1000; left > 0; left--) records.set(`key-${records.size}`, { id: records.size, text: String(records.size).padEnd(163) })
  },
}
const app = await replicate({ ...options, initial, commands })
const delay = monitorEventLoopDelay({ resolution: 1 })
delay.enable()
const seen = { snapshots: 0, installs: 0, bytes: 0 }
app.on('snapshot', ({ meta }) => Object.assign(seen, { snapshots: seen.snapshots + 1, bytes: meta.sizeBytes }))
app.on('restored', () => seen.installs++)

/** @type {Record<string, (task: any) => Promise<unknown>>} */
const tasks = {
  async load({ command, callers = 1, ms = Infinity, times = Infinity }) {
    const startMs = performance.now()
    let count = 0
    const caller = async () => {
      for (; count < times && performance.now() - startMs < ms; count++) {
        await app.commands[command]?.().catch((error) => {
          if (!(error instanceof RangeError)) throw error
        })
      }
    }
    await Promise.all(Array.from({ length: callers }, caller))
    return (1000 * count) / (performance.now() - startMs)
  },
  async status({ reset = false }) {
    await app.read(() => null, { timeoutMs: Infinity })
    const { role, term } = app.status()
    const status = { role, term, ...seen, blockMs: delay.max / 1e6, rss: process.memoryUsage.rss() }
    if (reset) delay.reset()
    return status
  },
}
process.on('message', (/** @type {any} */ task) => void tasks[task.type]?.(task).then((result) => process.send?.(result)))
process.on('disconnect', () => process.exit())
process.send?.('ready')
