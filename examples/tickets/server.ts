import { once } from 'node:events'
import { createServer } from 'node:http'
import { Host } from 'balsa'
import { respond } from './routes.ts'
import { program } from './tickets.ts'

const { ID: id = 'a', PORT = '3000', HOSTS = '{"a":"127.0.0.1:7001"}', REPLICAS = '1', VERSION: version, JOIN_AS: joinAs } = process.env

const host = await Host.open({
  ...program,
  version,
  id,
  hosts: JSON.parse(HOSTS) as Record<string, string>,
  dataDir: `./data/${id}`,
  replicas: Number(REPLICAS),
  ...(joinAs !== undefined && { joinAs }),
  replaceLostDisk: process.env['REPLACE_LOST_DISK'] === '1',
})
export type Tickets = typeof host

const server = createServer((request, response) => void respond(host, request, response)).listen(Number(PORT), '127.0.0.1')

await Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM'), host.closed])
server.close()
// Closing the host also ends the subscriptions, and so the event streams.
await host.close()
server.closeAllConnections()
const error = await host.closed
if (error !== null && error.code !== 'REMOVED') throw error
