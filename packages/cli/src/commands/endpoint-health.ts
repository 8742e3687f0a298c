import { performance } from 'node:perf_hooks'
import { httpGet } from '@balsa/node/internal'
import { messageOf } from '@balsa/util/internal'
import { EXIT, type ExitCode, type Io, tableWidth } from '../io.js'
import { type CommonFlags, type CommonOptions, commonOptions } from '../options.js'
import { listing } from '../output.js'
import { memberTls } from '../tls.js'

interface Health {
  readonly endpoint: string
  readonly healthy: boolean
  readonly tookMs: number
  readonly reason: string
}

/** Requesting this page makes the member run a linearizable read. It ignores alarms, which `balsactl alarm list` reports. */
const HEALTH_PAGE = '/health?exclude=NOSPACE&exclude=CORRUPT'

async function probe(endpoint: string, options: CommonOptions): Promise<Health> {
  const tls = memberTls(options)
  const startMs = performance.now()
  const health = (healthy: boolean, reason: string): Health => ({
    endpoint,
    healthy,
    tookMs: Math.round((performance.now() - startMs) * 10) / 10,
    reason,
  })
  try {
    // Request /readyz first: it fails at once if nothing is listening, and says why a member is not ready.
    for (const page of ['/readyz', HEALTH_PAGE]) {
      const { code, body } = await httpGet(endpoint, page, options.timeoutMs, tls)
      if (code !== 200) return health(false, reasonIn(body))
    }
    return health(true, 'a majority confirmed a linearizable read')
  } catch (error) {
    return health(false, messageOf(error))
  }
}

function reasonIn(body: string): string {
  try {
    const parsed: unknown = JSON.parse(body)
    if (typeof parsed === 'object' && parsed !== null && 'reason' in parsed && typeof parsed.reason === 'string') return parsed.reason
  } catch {
    return 'the response is not JSON: is this a Balsa member?'
  }
  return 'not ready'
}

export async function endpointHealth(flags: CommonFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io, 'table')
  const found = await Promise.all(options.endpoints.map((endpoint) => probe(endpoint, options)))
  const rows = found.map(({ endpoint, healthy, tookMs, reason }) => [endpoint, healthy ? 'healthy' : 'unhealthy', String(tookMs), reason])
  const columns = [{ title: 'ENDPOINT' }, { title: 'HEALTH' }, { title: 'TOOK MS', right: true }, { title: 'REASON' }]
  await io.out(listing(options.output, columns, rows, found, tableWidth(io)))
  return found.every(({ healthy }) => healthy) ? EXIT.ok : EXIT.unreachable
}
