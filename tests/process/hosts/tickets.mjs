/**
 * A ticket service with a SQLite database in memory for each tenant, as a program of tests/support/host-fleet.mjs. It does not filter
 * duplicates, so a sale that is applied twice has two rows. Version 2 adds a column. With `isBroken`, every state machine fails.
 */
import { createServer } from 'node:http'
import { DatabaseSync } from 'node:sqlite'
import { buffer } from 'node:stream/consumers'
import { Host } from 'balsa'

const { httpPort, options, version = 1, isBroken = false } = JSON.parse(process.argv[2])
const parse = (command) => JSON.parse(new TextDecoder().decode(command))
const VERSIONS = { machineVersion: version, commandVersion: (command) => (parse(command).seat === undefined ? 1 : 2) }

function openTickets() {
  const db = new DatabaseSync(':memory:')
  db.exec('CREATE TABLE sales (id TEXT)')
  const initial = db.serialize()
  function requireWorking() {
    if (isBroken) throw new Error('this machine is broken')
  }
  function sell({ id, seat }) {
    requireWorking()
    if (seat === undefined) db.prepare('INSERT INTO sales (id) VALUES (?)').run(id)
    else db.prepare('INSERT INTO sales VALUES (?, ?)').run(id, seat)
    return null
  }
  return {
    ...VERSIONS,
    apply: (batch) => batch.map(({ command }) => sell(parse(command))),
    applyVersion: () => db.exec("ALTER TABLE sales ADD COLUMN seat TEXT DEFAULT 'any'"),
    query: () => Array.from(db.prepare('SELECT * FROM sales').all(), (row) => ({ ...row })),
    async *snapshot() {
      yield db.serialize()
    },
    async restore(chunks) {
      requireWorking()
      const state = await buffer(chunks)
      db.deserialize(state.length === 0 ? initial : state)
    },
  }
}

// The hosts share the test's cores, so none may spin. A short log makes a new member restore a snapshot.
const tuning = { busyPolling: false, maxLogBytes: 4096 }
const host = await Host.open({ ...options, ...tuning, replicas: 3, exactlyOnce: true, stateMachine: openTickets })
const ROUTES = {
  ready: () => host.ready({ timeoutMs: 1000 }),
  create: (tenant) => host.create(tenant),
  sell: (tenant, body) => host.client(tenant, VERSIONS).propose(body),
  sales: (tenant) => host.client(tenant).read(null),
}
async function respond(request, response) {
  const [, route, tenant = ''] = request.url.split('/')
  try {
    response.end(JSON.stringify((await ROUTES[route](decodeURIComponent(tenant), await buffer(request))) ?? null))
  } catch (error) {
    response.writeHead(409).end(JSON.stringify({ code: error.code, message: error.message, outcome: error.outcome ?? 'unknown' }))
  }
}
const server = createServer((request, response) => void respond(request, response)).listen(httpPort, '127.0.0.1')

process.once('SIGTERM', () => void host.close())
const error = await host.closed
server.close()
if (error !== null && error.code !== 'REMOVED') throw error
