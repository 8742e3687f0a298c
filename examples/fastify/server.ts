import { once } from 'node:events'
import { openStore } from 'balsa'
import Fastify from 'fastify'
import { addRoutes, runReports } from './app.js'

const {
  ID: id = 'a',
  PORT = '3000',
  MEMBERS = '{"a":"127.0.0.1:7001","b":"127.0.0.1:7002","c":"127.0.0.1:7003"}',
  BALSA_SECRET: secret,
  REPORT_PERIOD_MS = '60000',
  JOB_TTL_MS = '10000',
} = process.env

const stop = new AbortController()
const { signal } = stop
const stopRequested = once(signal, 'abort')
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => stop.abort())

const app = Fastify({ logger: true })
const members = JSON.parse(MEMBERS) as Record<string, string>
const store = await openStore({ dataDir: `./data/${id}`, id, members, secret, signal, openTimeoutMs: Infinity, logger: app.log })

addRoutes(app, store)
await app.listen({ host: '127.0.0.1', port: Number(PORT) })
const job = runReports(app, store, { instance: id, periodMs: Number(REPORT_PERIOD_MS), ttlMs: Number(JOB_TTL_MS), signal })

// After a fatal error of the member, exit and leave the restart to the supervisor.
await Promise.race([stopRequested, store.stopped])
stop.abort()
await Promise.all([app.close(), job])
await store.close()
process.exitCode = (await store.stopped) === null ? 0 : 1
