import type { IncomingMessage, ServerResponse } from 'node:http'
import { pipeline } from 'node:stream/promises'
import { BalsaError, type ErrorCode } from 'balsa'
import type { Tickets } from './server.ts'

interface Call {
  readonly host: Tickets
  /** The parts of the path, and the parameters of the query string. */
  readonly param: (name: string) => string
  readonly requestId: string | undefined
  readonly response: ServerResponse
}

const tenantOf = ({ host, param }: Call) => host.tenant(param('tenant'))
const commandsOf = (call: Call) => tenantOf(call).commandsWith({ requestId: call.requestId })

/** A tenant that exists is no error, so that the request can be repeated. */
const createTenant = ({ host, param }: Call): Promise<void> =>
  host.create(param('tenant')).catch((error: unknown) => {
    if (!(error instanceof BalsaError) || error.code !== 'GROUP_EXISTS') throw error
  })

/** Sends the number of free seats as server-sent events. A slow client holds back the loop, and so gets only the latest number. */
async function streamFreeSeats(call: Call): Promise<void> {
  const { param, response } = call
  const left = new AbortController()
  response.on('close', () => left.abort())
  const tenant = tenantOf(call)
  // Ask first, so that an unknown show gets a status.
  await tenant.queries.free(param('show'))
  async function* events() {
    for await (const seats of tenant.subscribe('free', [param('show')], { signal: left.signal })) yield `data: ${seats.length}\n\n`
  }
  await pipeline(events, response.writeHead(200, { 'content-type': 'text/event-stream' }))
}

const route = (method: string, pathname: string, run: (call: Call) => Promise<unknown>) => ({
  method,
  path: new URLPattern({ pathname }),
  run,
})

const ROUTES = [
  route('GET', '/ready', ({ host }) => host.ready({ timeoutMs: 1000 })),
  route('PUT', '/:tenant', createTenant),
  route('PUT', '/:tenant/shows/:show', (call) => commandsOf(call).addShow(call.param('show'), Number(call.param('seats')))),
  route('GET', '/:tenant/shows/:show/free', (call) => tenantOf(call).queries.free(call.param('show'))),
  route('GET', '/:tenant/shows/:show/events', streamFreeSeats),
  route('POST', '/:tenant/shows/:show/holds', (call) => commandsOf(call).hold(call.param('show'), call.param('user'))),
  route('POST', '/:tenant/holds/:id/purchase', (call) => commandsOf(call).buy(call.param('id'))),
  route('GET', '/:tenant/holds', (call) => tenantOf(call).queries.holds()),
]

/** After any other error of Balsa, the client should retry with the same key, on any host. */
const STATUSES: Partial<Record<ErrorCode, number>> = { INVALID: 400, GROUP_UNKNOWN: 404 }

function statusOf(error: Error & { readonly status?: number }): number {
  if (error instanceof BalsaError) return STATUSES[error.code] ?? 503
  return error instanceof URIError ? 400 : (error.status ?? 500)
}

async function run(host: Tickets, request: IncomingMessage, response: ServerResponse): Promise<unknown> {
  const url = new URL(request.url ?? '', 'http://localhost')
  const matching = ROUTES.find(({ method, path }) => method === request.method && path.test(url))
  if (matching === undefined) throw Object.assign(new Error('there is no such route'), { status: 404 })
  const parts = matching.path.exec(url)?.pathname.groups ?? {}
  const param = (name: string): string => (name in parts ? decodeURIComponent(parts[name] ?? '') : (url.searchParams.get(name) ?? ''))
  return matching.run({ host, param, requestId: request.headersDistinct['idempotency-key']?.[0], response })
}

export async function respond(host: Tickets, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const [status, body] = await run(host, request, response).then(
    (result) => [200, result ?? null] as const,
    (error: Error) => [statusOf(error), { message: error.message }] as const,
  )
  if (!response.headersSent) response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
}
