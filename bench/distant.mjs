// @ts-check
/**
 * npm run bench -- distant [options]
 *
 * Sells one item from a distant application: every call updates the item's stock and writes an order, with `updateMany`. The application is
 * a client of a single member, behind a relay that delays each chunk.
 *
 *   --round-trip N  the round trip between client and member, in ms (40)
 *   --callers N     concurrent callers (32)
 *   --rounds N      measurements of 5 s for each build, after one for warming up (3)
 *   --beside DIR    compare with another built checkout
 */
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { connect, createServer } from 'node:net'
import { join, resolve } from 'node:path'
import { root } from '../scripts/processes.mjs'
import { readFlags, wholeNumber } from '../scripts/usage.mjs'
import { HOST, pickPort } from '../tests/support/ports.mjs'
import { median, withRange } from './load/median.mjs'

const TURN_MS = 5000
const HOUR_MS = 3_600_000

const flags = readFlags(import.meta.url, {
  'round-trip': { type: 'string', default: '40' },
  callers: { type: 'string', default: '32' },
  rounds: { type: 'string', default: '3' },
  beside: { type: 'string' },
})
const oneWayMs = wholeNumber('round-trip', flags['round-trip'], 2) / 2
const [callers, rounds] = [wholeNumber('callers', flags.callers, 1), wholeNumber('rounds', flags.rounds, 1)]

const directory = await mkdtemp(join(root, '.bench-'))
/** @type {(() => unknown)[]} */
const closers = []

/** @param {import('node:net').Socket} from @param {import('node:net').Socket} to */
function forward(from, to) {
  from.on('data', (chunk) => setTimeout(() => to.write(chunk), oneWayMs))
  from.on('close', () => setTimeout(() => to.destroy(), oneWayMs))
  from.on('error', () => undefined)
}

/** Returns the address of a relay to `port`. @param {number} port */
async function startRelay(port) {
  const relay = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: HOST, port, noDelay: true })
    forward(near, far)
    forward(far, near)
  })
  const ownPort = await pickPort()
  await once(relay.listen(ownPort, HOST), 'listening')
  closers.unshift(() => relay.close())
  return `${HOST}:${ownPort}`
}

/** Starts a build's member and client. Returns a function that measures their sales per second. @param {string} checkout */
async function deploy(checkout) {
  const balsa = createRequire(join(checkout, 'package.json'))('balsa')
  const port = await pickPort()
  const clientAddress = await startRelay(port)
  const member = await balsa.openStore({ dataDir: join(directory, String(port)), clientAddress, clientListen: `${HOST}:${port}` })
  closers.unshift(() => member.close())
  const client = await balsa.connect({ endpoints: [clientAddress] })
  closers.unshift(() => client.close())
  let orders = 0
  const sell = (/** @type {number[]} */ [stock = 0]) => [stock - 1, { quantity: 1 }]
  return async () => {
    const [startMs, first] = [performance.now(), orders]
    const caller = async () => {
      while (performance.now() - startMs < TURN_MS)
        await client.json().updateMany(['stock', `order/${orders++}`], sell, { deadlineMs: HOUR_MS })
    }
    await Promise.all(Array.from({ length: callers }, caller))
    const rate = (1000 * (orders - first)) / (performance.now() - startMs)
    const stock = await client.json().get('stock')
    if (stock !== -orders) throw new Error(`the stock is ${stock} after ${orders} sales`)
    return rate
  }
}

try {
  const sides = [await deploy(root)]
  if (flags.beside !== undefined) sides.push(await deploy(resolve(flags.beside)))
  for (const turn of sides) await turn()
  const rates = sides.map(() => /** @type {number[]} */ ([]))
  for (let round = 0; round < rounds; round++) for (const [at, turn] of sides.entries()) rates[at]?.push(await turn())
  const [here = [], there] = rates
  console.log(`${median(here).toFixed(0)} sales/s with ${callers} callers at a round trip of ${2 * oneWayMs} ms`)
  if (there !== undefined)
    console.log(`${median(there).toFixed(0)} in the other build; ratio ${withRange(here.map((rate, at) => rate / (there[at] ?? 0)))}`)
} finally {
  for (const close of closers) await close()
  await rm(directory, { recursive: true, force: true })
}
