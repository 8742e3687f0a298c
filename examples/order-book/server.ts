import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { replicate } from 'balsa'
import Fastify from 'fastify'
import { commands, initial, type Offer, top } from './book.js'

const {
  ID: id = 'a',
  PORT = '3000',
  MEMBERS = '{"a":"127.0.0.1:7001","b":"127.0.0.1:7002","c":"127.0.0.1:7003"}',
  BALSA_SECRET: secret,
  JOIN,
  VERSION: version,
} = process.env
const MAX_UNSENT_BYTES = 1024 * 1024

const app = Fastify({ logger: true })
const members = JSON.parse(MEMBERS) as Record<string, string>
const cluster = { dataDir: `./data/${id}`, id, members, secret, join: JOIN === '1' }
const book = await replicate({ ...cluster, logger: app.log, version, initial, commands })

const amount = { type: 'integer', minimum: 1, maximum: 1e9 }
const body = {
  type: 'object',
  required: ['side', 'price', 'quantity'],
  properties: { side: { enum: ['buy', 'sell'] }, price: amount, quantity: amount },
}
app.post<{ Body: Offer }>('/orders', { schema: { body } }, (request) => book.commands.place(request.body))
app.delete<{ Params: { id: string } }>('/orders/:id', (request) => book.commands.cancel(request.params.id))
app.get('/orders', () => book.read(({ orders }) => [...orders.values()]))

// One subscription serves all clients, as server-sent events.
const clients = new Set<ServerResponse>()
let latest = await book.read(top, { timeoutMs: Infinity })
function push(client: ServerResponse): void {
  if (client.writableLength > MAX_UNSENT_BYTES) client.destroy()
  else client.write(`data: ${JSON.stringify(latest)}\n\n`)
}
book.subscribe(top, (value) => {
  latest = value
  clients.forEach(push)
})
app.get('/top', (_request, reply) => {
  const client = reply.hijack().raw.writeHead(200, { 'content-type': 'text/event-stream' })
  clients.add(client.on('close', () => clients.delete(client)))
  push(client)
})

app.get('/admin/members', () => book.members())
app.put('/admin/backup', () => book.backup(`./data/${id}.backup`))
app.put<{ Params: { name: string } }>('/admin/replace/:name', (request) => book.replaceMember(request.params.name).then(() => ({})))

await app.listen({ host: '127.0.0.1', port: Number(PORT) })
await Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM'), book.closed])
for (const client of clients) client.destroy()
await app.close()
await book.close()
process.exitCode = (await book.closed) === null ? 0 : 1
