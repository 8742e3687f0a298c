// One member: `node server.mjs a`. It serves SQL over HTTP, and any member takes any request.
import { createServer } from 'node:http'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { Replica } from 'balsa'
import { parse, SqlMachine } from './machine.mjs'

const { DATA = 'data', PEER_PORTS = '7001,7002,7003', HTTP_PORTS = '8001,8002,8003', MAX_LOG_BYTES = 64 * 2 ** 20 } = process.env
const NAMES = ['a', 'b', 'c']
const TIMEOUT_MS = 10_000
const MAX_BODY_BYTES = 2 ** 20
const [, , id = 'a'] = process.argv
const portOf = (ports, name) => Number(ports.split(',')[NAMES.indexOf(name)])

const replica = await Replica.open({
  id,
  members: Object.fromEntries(NAMES.map((name) => [name, `127.0.0.1:${portOf(PEER_PORTS, name)}`])),
  dataDir: join(DATA, id, 'raft'),
  stateMachine: () => new SqlMachine(join(DATA, id, 'sql')),
  forwarding: true,
  replaceLostDisk: true,
  // Restoring a large backup takes a while, and the other members wait for it.
  openTimeoutMs: Infinity,
  waitForDataDirMs: 60_000,
  snapshots: { maxLogBytes: Number(MAX_LOG_BYTES) },
})

// Even a write with an unknown outcome may be repeated, because the state machine recognizes its id.
async function retried(call) {
  const endMs = performance.now() + TIMEOUT_MS
  for (;;) {
    try {
      return await call({ timeoutMs: endMs - performance.now() })
    } catch (error) {
      await sleep(50)
      if (performance.now() >= endMs || replica.status().state !== 'running') throw error
    }
  }
}

const routes = {
  'POST /execute': async (body) => (await retried((limit) => replica.propose(body, limit))).result,
  'POST /query': (body) => retried((limit) => replica.read(parse(body), limit)),
  'POST /backup': () => replica.backup(join(DATA, `${id}.backup`)),
  'GET /status': () => ({ ...replica.status(), peakMemoryBytes: process.resourceUsage().maxRSS * 1024 }),
}

async function handle(request) {
  const { method, url, headers } = request
  const route = routes[`${method} ${url}`]
  if (!route) return [404, { error: `use ${Object.keys(routes).join(', ')}` }]
  if (headers.origin) return [403, { error: 'web pages may not use this service' }]
  if (headers['transfer-encoding'] || Number(headers['content-length']) > MAX_BODY_BYTES)
    return [413, { error: `send a Content-Length of at most ${MAX_BODY_BYTES}` }]
  const result = await route(await buffer(request))
  return ['error' in result ? 400 : 200, result]
}

const server = createServer((request, response) => {
  void handle(request)
    .catch((error) => [503, { error: error.message }])
    .then(([status, body]) => response.writeHead(status, { 'content-type': 'application/json' }).end(`${JSON.stringify(body)}\n`))
})
server.listen(portOf(HTTP_PORTS, id), '127.0.0.1', () => console.log(`${id} serves http://127.0.0.1:${server.address().port}`))

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.on(signal, () => {
    // Free the port first: a successor takes it as soon as the directory is unlocked.
    server.close()
    void replica.close({ transferLeadership: true })
  })
}
if (await replica.closed) process.exitCode = 1
server.close()
setTimeout(() => server.closeAllConnections(), 1000).unref()
