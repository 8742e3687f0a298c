/** The page's recipes, by their heading, beside the features of BullMQ that they replace. */
import { codeOf } from '../../docs/blocks.mjs'
import { evaluate } from '../../docs/evaluate.mjs'
import { eventually } from './sides.mjs'

const WINDOW_MS = 2000
const NUMBERS = Array.from({ length: 8 }, (_, n) => n)

/** Sends eight jobs under a limit of three per window, and cancels one that is held back. */
async function limited({ add, start, cancel, drained }) {
  const [sent, times] = [[], []]
  for (const n of NUMBERS) await add(n)
  await start((n) => sent.push(n) && times.push(Date.now()))
  await eventually(() => sent.length >= 3)
  const isCancelled = await cancel(7)
  await drained()
  // Seven calls take three windows, of which the second lies wholly between the first call and the last.
  return { sent, isCancelled, isLimited: times.at(-1) - times[0] >= WINDOW_MS }
}

/** Returns a `send` that is refused once with Retry-After, and whether the second call came late enough. */
function refusedOnce() {
  const times = []
  const send = () => new Response(null, { status: times.push(Date.now()) === 1 ? 429 : 200, headers: { 'retry-after': '3' } })
  return { send, times, hasWaited: () => times.length === 2 && times[1] - times[0] >= 3000 }
}

const encode = async (_, report) => Promise.resolve(report(50)).then(() => 'film.mp4')

export const RECIPES = {
  'Rate limit': {
    bullmq: ({ queue, work, drained }) =>
      limited({
        add: (n) => queue.add('job', n, { jobId: `k${n}` }),
        start: (send) => void work(({ data }) => send(data), { limiter: { max: 3, duration: WINDOW_MS } }),
        cancel: async (n) => (await queue.remove(`k${n}`)) === 1,
        drained,
      }),
    balsa({ store, queue, drained }) {
      const code = codeOf('docs/redis.md#rate-limit', 'js').replaceAll('60_000', WINDOW_MS).replace('> 100', '> 3')
      return limited({
        add: (n) => queue.add(n, { once: `k${n}`, group: 'g' }),
        start: (send) => evaluate(code, { store, queue, send }),
        cancel: (n) => queue.cancel({ once: `k${n}` }),
        drained,
      })
    },
    both: { sent: NUMBERS.slice(0, 7), isCancelled: true, isLimited: true },
  },
  'Retry after': {
    async bullmq({ queue, work, drained }) {
      const { send, times, hasWaited } = refusedOnce()
      function handler() {
        const response = send()
        if (!response.ok) throw Object.assign(new Error('429'), { retryAfterMs: 1000 * Number(response.headers.get('retry-after')) })
      }
      work(handler, { settings: { backoffStrategy: (_, __, error) => error.retryAfterMs } })
      const add = () => queue.add('job', 1, { attempts: 20, backoff: { type: 'custom' }, deduplication: { id: 'k' } })
      const { id } = await add()
      await eventually(() => times.length > 0)
      const keepsKey = (await add()).id === id
      return drained().then(() => ({ keepsKey, hasWaited: hasWaited() }))
    },
    async balsa({ store, drained }) {
      const { send, times, hasWaited } = refusedOnce()
      await evaluate(codeOf('docs/redis.md#retry-after', 'js'), { store, send })
      const add = () => store.queue('calls').add(1, { once: 'k', onceMs: 0 })
      const { id } = await add()
      await eventually(() => times.length > 0)
      const keepsKey = (await add()).id === id
      return drained('calls').then(() => ({ keepsKey, hasWaited: hasWaited() }))
    },
    both: { keepsKey: true, hasWaited: true },
  },
  'Progress and results': {
    async bullmq({ library, name, connection, queue, work }) {
      const seen = []
      const events = new library.QueueEvents(name, { connection, lastEventId: '0' }).on('progress', ({ data }) => seen.push(data))
      work(async (job) => ({ url: await encode(job.data, (percent) => job.updateProgress({ percent })) }))
      const result = await (await queue.add('job', 'film.mov')).waitUntilFinished(events)
      await eventually(() => seen.length > 0)
      await events.close()
      return [...seen, result]
    },
    balsa: async ({ store, queue }) =>
      (await evaluate(codeOf('docs/redis.md#progress-and-results', 'js'), { store, queue, encode })).logged,
    both: [{ percent: 50 }, { url: 'film.mp4' }],
  },
}
