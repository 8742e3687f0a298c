/** Draws a rate limit, and one client's hits, refunds and resets at two instances. */
import { once } from 'node:events'
import { isDeepStrictEqual } from 'node:util'
import fastifyRateLimit from '@fastify/rate-limit'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import fastify from 'fastify'
import { listen, send, StoreCalls } from './http.mjs'

const WINDOW_MS = 3_600_000
const STEPS = 12
const CLIENT = 'ann'
const REFUSED = 429

export function drawLimitPlan(random) {
  const library = random.pick(['Express', 'Express', 'Express', 'Fastify'])
  const blockSize = random.pick([1, 1, 2, 3])
  const isExpress = library === 'Express'
  const refunds = [{ skipFailedRequests: true }, { skipFailedRequests: true }, { skipSuccessfulRequests: true }]
  const options = { max: 8 + random.int(4), ...random.pick([{}, ...(isExpress ? refunds : [{ continueExceeding: blockSize === 1 }])]) }
  const calls = blockSize === 1 ? ['reset', 'refund'] : ['reset', 'reset']
  const steps = Array.from({ length: STEPS }, () => {
    const [type, instance] = [random.pick(['hits', 'hits', 'hits', 'hits', 'pause', ...(isExpress ? calls : [])]), random.int(2)]
    // With blocks, a window can start later after a reset (DIFFERENCES.lateReset), so a pause ends it on both sides.
    if (type === 'pause') return { type, ms: (blockSize === 1 ? 0.7 : 1.4) * WINDOW_MS }
    return type === 'hits' ? { type, instance, count: 1 + random.int(12), status: random.pick([200, 200, 500]) } : { type, instance }
  })
  return { library, blockSize, options, steps }
}

async function startInstance({ library, blockSize, options: drawn }, side, calls) {
  const options = { ...drawn, keyGenerator: () => CLIENT }
  const store = library === 'Express' ? calls.watch(side.expressLimits(blockSize), ['decrement']) : null
  const app = store ? express().use(rateLimit({ ...options, windowMs: WINDOW_MS, store })) : fastify()
  if (!store) await app.register(fastifyRateLimit, { ...options, timeWindow: WINDOW_MS, ...side.fastifyLimits(blockSize) })
  app.get('/:status', (request, response) => void response.status(Number(request.params.status)).send(''))
  return { store, server: await listen(app) }
}

/** rate-limit-redis gives NaN for a client that has no window. */
const countIn = async (store) => (await store?.get(CLIENT))?.totalHits || 0

async function hit(server, status, calls) {
  const closed = once(server, 'connection').then(([socket]) => once(socket, 'close'))
  const [response] = await Promise.all([send(server, `/${status}`), closed])
  await calls.ended()
  return { status: response.status, remaining: Number(response.headers['x-ratelimit-remaining']) }
}

export async function runLimits(plan, side) {
  const [calls, records] = [new StoreCalls(), []]
  const instances = [await startInstance(plan, side, calls), await startInstance(plan, side, calls)]
  try {
    for (const { type, instance = 0, count = 0, status, ms } of plan.steps) {
      const [{ store, server }, responses] = [instances[instance], []]
      for (let sent = 0; sent < count; sent++) responses.push(await hit(server, status, calls))
      if (type === 'pause') await side.pass(ms)
      if (type === 'reset') await store.resetKey(CLIENT)
      // DIFFERENCES.belowZero.
      if (type === 'refund' && (await countIn(store)) > 0) await store.decrement(CLIENT)
      records.push({ responses, count: await countIn(instances[1 - instance].store) })
    }
    return records
  } finally {
    for (const { server } of instances) server.close()
  }
}

/** Blocks have DIFFERENCES.approximate, so this compares only which requests are admitted. */
function compareWithBlocks({ blockSize, options, steps }, ours, theirs) {
  const isCounted = ({ status }) => status !== REFUSED && !options[status < 400 ? 'skipSuccessfulRequests' : 'skipFailedRequests']
  const mayHold = options.skipFailedRequests || options.skipSuccessfulRequests ? blockSize : blockSize - 1
  let [mayAdmit, mayRefuse] = [options.max, 0]
  for (const [step, { type }] of steps.entries()) {
    if (type !== 'hits') {
      // DIFFERENCES.lateReset.
      mayRefuse = type === 'reset' ? blockSize - 1 : 0
      mayAdmit = options.max + (type === 'reset' ? mayHold : 0)
    }
    const { responses } = ours[step]
    mayAdmit -= responses.filter(isCounted).length
    // DIFFERENCES.earlyRefusal.
    mayRefuse -= responses.filter(({ status }, at) => status === REFUSED && theirs[step].responses[at].remaining >= mayHold).length
    if (mayAdmit < 0 || mayRefuse < 0) return { step, what: mayAdmit < 0 ? 'admissions' : 'refusals', ours: ours[step], theirs: theirs[step] }
  }
  return null
}

/** Returns the first difference that is not allowed, or null. */
export function compareLimits(plan, ours, theirs) {
  if (plan.blockSize > 1) return compareWithBlocks(plan, ours, theirs)
  const step = ours.findIndex((record, at) => !isDeepStrictEqual(record, theirs[at]))
  return step < 0 ? null : { step, what: 'counts', ours: ours[step], theirs: theirs[step] }
}
