// One host: `node server.mjs NAME HTTP_PORT`, and a host that was added later also gets its peer address. README.md lists the calls.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { Host } from 'balsa'
import { openLedger, VERSIONS } from './machine.mjs'

const { DATA = 'data', HOSTS = '{"a": "127.0.0.1:7001", "b": "127.0.0.1:7002", "c": "127.0.0.1:7003"}', OPTIONS = '{}' } = process.env
const [, , id, port, joinAs] = process.argv

const host = await Host.open({
  id,
  hosts: JSON.parse(HOSTS),
  joinAs,
  dataDir: `${DATA}/${id}`,
  stateMachine: ({ directory }) => openLedger(directory),
  exactlyOnce: true,
  replaceLostDisk: true,
  waitForDataDirMs: 60_000,
  ...JSON.parse(OPTIONS),
})

const routes = {
  'POST write': async ([tenant], body) => (await host.client(tenant, VERSIONS).propose(body)).result,
  'GET read': ([tenant]) => host.client(tenant).read(null),
  'GET list': () => host.list(),
  'POST create': ([tenant]) => host.create(tenant),
  'POST delete': ([tenant]) => host.delete(tenant),
  'POST move': ([tenant, from, to]) => host.move(tenant, { from, to }),
  'POST backup': async ([tenant]) => (await host.group(tenant)).backup(`${DATA}/${tenant}.backup`),
  'POST restore': ([tenant]) => host.restore(tenant, `${DATA}/${tenant}.backup`),
  'POST add-host': ([name, address]) => host.addHost(name, address),
}

async function handle(request) {
  const [, call, ...path] = request.url.split('/')
  const route = routes[`${request.method} ${call}`]
  if (!route) return [404, { error: `use ${Object.keys(routes).join(', ')}` }]
  if (request.headers.origin) return [403, { error: 'web pages may not use this service' }]
  if (request.headers['transfer-encoding'] || request.headers['content-length'] > 2 ** 20) return [413, { error: 'send at most 1 MiB' }]
  const result = (await route(path, Buffer.concat(await request.toArray()))) ?? {}
  return [result.error ? 400 : 200, result]
}

// A refused call has changed nothing. After any other error, the outcome is unknown.
const asResponse = ({ family, code, message }) => [family === 'refused' ? 409 : 503, { error: message, code }]

const server = createServer((request, response) => {
  const send = ([status, body]) => response.writeHead(status, { 'content-type': 'application/json' }).end(`${JSON.stringify(body)}\n`)
  handle(request).then(send, (error) => send(asResponse(error)))
}).listen(Number(port), '127.0.0.1', () => console.log(`${id} serves http://127.0.0.1:${port}`))

await Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM'), host.closed])
// Free the port first: a successor takes it as soon as the directory is unlocked.
server.close()
await host.close()
process.exit((await host.closed) ? 1 : 0)
