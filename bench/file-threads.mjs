// @ts-check
/**
 * Compares the rate of sequential puts on two members: one has its own file I/O threads, and the other uses Node's thread pool. Each round
 * measures one member and then the other.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { NodeFileSystem } from '@balsa/host'
import { connect } from 'balsa'
import { Member } from '@balsa/server'
import { pickPort } from '../tests/support/ports.mjs'
import { root } from '../scripts/processes.mjs'
import { median } from './load/median.mjs'

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '0.5' },
    rounds: { type: 'string', default: '15' },
    in: { type: 'string', default: root },
  },
})
const [turnMs, rounds] = [1000 * Number(values.seconds), Number(values.rounds)]
const directory = await mkdtemp(join(values.in, '.bench-'))

/** @param {string} name @param {{ fileSystem?: NodeFileSystem }} files */
async function start(name, files) {
  const [peer, client] = [
    { host: '127.0.0.1', port: await pickPort() },
    { host: '127.0.0.1', port: await pickPort() },
  ]
  const own = { id: 1, name, address: `${peer.host}:${peer.port}`, clientAddress: `${client.host}:${client.port}` }
  const place = { name, clusterId: 1, memberId: 1, members: [own], listenPeer: peer, listenClient: client }
  const member = await Member.start(/** @type {any} */ ({ ...place, ...files, dataDir: join(directory, name), busyPolling: false }))
  await member.whenReady()
  return { member, store: await connect({ endpoints: [own.clientAddress] }) }
}

/** Returns puts per second. @param {Awaited<ReturnType<typeof start>>} side @param {number} ms */
async function measure({ store }, ms) {
  const startMs = performance.now()
  let puts = 0
  while (performance.now() - startMs < ms) await store.put(`key ${puts++ % 100}`, 'value')
  return (1000 * puts) / (performance.now() - startMs)
}

const [pool, threads] = [await start('pool', { fileSystem: new NodeFileSystem() }), await start('threads', {})]
try {
  for (const side of [pool, threads]) await measure(side, 4 * turnMs)
  const results = []
  for (let round = 0; round < rounds; round++) results.push({ pool: await measure(pool, turnMs), threads: await measure(threads, turnMs) })
  for (const side of /** @type {const} */ (['pool', 'threads']))
    process.stdout.write(`${side}: ${Math.round(median(results.map((result) => result[side])))} sequential puts/s\n`)
  process.stdout.write(`threads / pool: ${median(results.map((result) => result.threads / result.pool)).toFixed(2)}\n`)
} finally {
  for (const { member, store } of [pool, threads]) await store.close().then(() => member.close())
  await rm(directory, { recursive: true, force: true })
}
