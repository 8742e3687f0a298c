// @ts-check
/** Exchanges heartbeats and responses with the transport of the previous release. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { NodeClock } from '@balsa/host'
import { SeededRandom } from '@balsa/raft'
import { root } from '../../scripts/processes.mjs'
import { until } from '../support/local-cluster.mjs'
import { pickPort } from '../support/ports.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'

/** Starts the transport of a checkout. @param {import('node:test').TestContext} t @param {string} checkout @param {number} id */
async function start(t, checkout, id) {
  const { TcpTransport } = await import(pathToFileURL(join(checkout, 'packages/host/dist/net/tcp-transport.js')).href)
  const [received, problems] = [/** @type {number[]} */ ([]), /** @type {unknown[]} */ ([])]
  const transport = new TcpTransport({
    identity: { clusterId: 77, memberId: id },
    clock: new NodeClock(),
    random: new SeededRandom(id),
    crc32: () => 0,
    listen: { port: await pickPort() },
    onEvent: (/** @type {unknown} */ event) => problems.push(event),
  })
  t.after(() => transport.close())
  await transport.start({ onMessage: (/** @type {number} */ _from, /** @type {Uint8Array} */ [first = 0]) => received.push(first) })
  return { id, transport, received, problems }
}

test(`heartbeats and responses pass to and from ${PREVIOUS}`, async (t) => {
  const [old, current] = [await start(t, releasedBuild().root, 1), await start(t, root, 2)]
  const members = [old, current].map(({ id, transport }) => ({ id, address: transport.address, clientAddress: '', name: '' }))
  for (const { transport } of [old, current]) transport.setPeers(members)
  /** @param {typeof old} from @param {typeof old} to @param {number} number @param {boolean} isResponse */
  const pass = async (from, to, number, isResponse) => {
    from.transport.send(to.id, 'control', Uint8Array.of(number), undefined, isResponse)
    await until(() => to.received.includes(number), { what: `message ${number}` })
  }
  for (let number = 0; number < 6; number += 2) {
    await pass(old, current, number, false)
    await pass(current, old, number, true)
    await pass(current, old, number + 1, false)
    await pass(old, current, number + 1, true)
  }
  assert.deepEqual([...old.problems, ...current.problems], [])
})
