/** A host for host-fleet.mjs, with commands and a query that hang or end their process. */
import { createServer } from 'node:http'
import { Host } from 'balsa'

const { httpPort, options } = JSON.parse(process.argv[2])
const commands = {
  add: (state) => ++state.n,
  hang() {
    for (;;);
  },
  exit() {
    process.exit(0)
  },
}
const host = await Host.open({ ...options, version: 1, initial: { n: 0 }, commands, queries: { hang: commands.hang } })

async function run([, route, tenant]) {
  if (route === 'ready') return host.ready({ timeoutMs: 1000 })
  if (route === 'create') return host.create(tenant, { hosts: ['a', 'b', 'c'] })
  if (route === 'query') return host.tenant(tenant).queries.hang()
  return host.tenant(tenant).commands[route]()
}

createServer((request, response) => {
  run(request.url.split('/')).then(
    (result) => response.end(JSON.stringify(result ?? null)),
    ({ code, message }) => response.writeHead(503).end(JSON.stringify({ code, message })),
  )
}).listen(httpPort, '127.0.0.1')
