import { setTimeout as sleep } from 'node:timers/promises'
import { BalsaError, type ManagedStore } from 'balsa'
import type { FastifyInstance } from 'fastify'

const DEFAULTS = { greeting: 'Hello', requestsPerMinute: 60 }
type Settings = typeof DEFAULTS

const SETTINGS_SCHEMA = {
  type: 'object',
  additionalProperties: false,
  properties: { greeting: { type: 'string', maxLength: 200 }, requestsPerMinute: { type: 'integer', minimum: 1 } },
}

interface Report {
  readonly periodStartMs: number
  readonly instance: string
  readonly greetings: number
}

export function addRoutes(app: FastifyInstance, store: ManagedStore): void {
  const config = store.namespace('config/').json<Settings>()
  const settings = async (): Promise<Settings> => (await config.get('settings')) ?? DEFAULTS

  // Shared settings: once one instance has acknowledged a change, every instance sees it.
  app.get('/settings', settings)
  app.patch<{ Body: Partial<Settings> }>('/settings', { schema: { body: SETTINGS_SCHEMA } }, ({ body }) =>
    config.update('settings', (current = DEFAULTS) => ({ ...current, ...body })),
  )

  // One rate limit across all instances. The counter expires a minute after its first request.
  app.get<{ Params: { user: string } }>('/hello/:user', async ({ params: { user } }, reply) => {
    const { greeting, requestsPerMinute } = await settings()
    const used = await store.increment(`rate/${user}`, 1, { ttlMs: 60_000 })
    if (used > requestsPerMinute) return reply.code(429).send({ error: 'rate limit exceeded' })
    return { message: `${greeting}, ${user}`, number: await store.increment('greetings') }
  })

  app.get('/report', async () => (await store.json<Report>().get('report')) ?? null)

  app.get('/ready', async (_request, reply) => {
    const { ready, reason, leader } = await store.status()
    return reply.code(ready ? 200 : 503).send({ reason, leader })
  })

  app.setErrorHandler((error, _request, reply) => {
    if (!(error instanceof BalsaError)) throw error
    return reply.code(503).send({ error: error.code, outcome: error.outcome })
  })
}

export interface JobOptions {
  readonly instance: string
  readonly periodMs: number
  /** How long the job pauses after its instance has crashed. */
  readonly ttlMs: number
  readonly signal: AbortSignal
}

/** Writes one report per period, on one instance. Resolves after the signal has fired. */
export async function runReports(app: FastifyInstance, store: ManagedStore, { instance, periodMs, ...options }: JobOptions): Promise<void> {
  const reports = store.json<Report>()
  await store.lead(
    'jobs/report',
    async ({ signal, fence }) => {
      const whileLeading = { signal, deadlineMs: Infinity }
      while (!signal.aborted) {
        const periodStartMs = Math.floor(Date.now() / periodMs) * periodMs
        if (periodStartMs > ((await reports.get('report', whileLeading))?.periodStartMs ?? 0)) {
          const report = { periodStartMs, instance, greetings: Number((await store.get('greetings', whileLeading))?.text() ?? 0) }
          // The fence makes the store refuse this write if the instance was paused and another one has taken over.
          await reports.put('report', report, { fence, ...whileLeading })
          app.log.info({ report }, 'report written')
        }
        await sleep(Math.max(0, periodStartMs + periodMs - Date.now()), null, { signal }).catch(() => undefined)
      }
    },
    options,
  )
}
