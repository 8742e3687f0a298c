// @ts-check
/** Exchanges heartbeats and responses with the transport of every release, which would close a connection on which a response returns. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { root } from '../../scripts/processes.mjs'
import { until } from '../support/local-cluster.mjs'
import { pickPort } from '../support/ports.mjs'
import { releasedBuild, RELEASES } from './released-build.mjs'

/** Starts the transport of a checkout. @param {import('node:test').TestContext} t @param {string} checkout @param {number} id */
async function start(t, checkout, id) {
  const load = (/** @type {string} */ name) => import(pathToFileURL(join(checkout, 'packages', name, 'dist/index.js')).href)
  const [{ NodeClock, TcpTransport }, { SeededRandom }] = [await load('host'), await load('raft')]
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

for (const release of RELEASES) {
  test(`heartbeats and responses pass to and from ${release}`, async (t) => {
    const [old, current] = [await start(t, releasedBuild(release).root, 1), await start(t, root, 2)]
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
}
