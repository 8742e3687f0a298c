import { once } from 'node:events'
import { hostname } from 'node:os'
import { openStore } from 'balsa'
import Fastify from 'fastify'
import { addRoutes } from './routes.mjs'
import { sendMails } from './shop.mjs'

const { env } = process
const id = env.ID ?? hostname()
const app = Fastify({ logger: true })

const stop = new AbortController()
const { signal } = stop
const stopRequested = once(signal, 'abort')
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => stop.abort())

// With only one of the two variables, openStore fails instead of opening a store of its own.
const cluster = (env.MEMBERS || env.BALSA_SECRET) && {
  id,
  members: env.MEMBERS ? JSON.parse(env.MEMBERS) : undefined,
  listen: env.PEER_LISTEN,
  secret: env.BALSA_SECRET,
  previousSecret: env.BALSA_PREVIOUS_SECRET || undefined,
  clusterToken: env.CLUSTER_TOKEN || undefined,
  join: env.JOIN !== 'false',
  clientIfUnlisted: true,
  replaceLostDisk: true,
  openTimeoutMs: Infinity,
}
const requireVolume = env.REQUIRE_VOLUME === 'true'
const store = await openStore({ dataDir: `./data/${id}`, requireVolume, logger: app.log, signal, ...cluster })

// A real shop would call its mail service here.
const worker = sendMails(store, (mail) => app.log.info({ mail }, 'mail sent'))
await addRoutes(app, store)
await app.listen({ host: env.HTTP_HOST ?? '127.0.0.1', port: Number(env.PORT ?? 3000) })

// After a fatal error of the store, exit and leave the restart to the supervisor.
await Promise.race([stopRequested, store.stopped])
await Promise.all([app.close(), worker.close()])
await store.close()
process.exitCode = (await store.stopped) === null ? 0 : 1
