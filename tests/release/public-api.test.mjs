/** Programs written for a release keep working: everything in its API listing is still there. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { readListing } from './api-listing.mjs'
import { publicApi } from './public-api.mjs'
import { RELEASES } from './released-build.mjs'
import { startCluster } from './support.mjs'

const current = await publicApi(root)

/** Matches the types that programs construct or implement. A new required member in one would break their compilation. */
const SUPPLIED =
  /(Options| (Transport|TransportHandlers|StateMachine|DurableState|FileSystem|Clock|Random|Dialer|Connection|Backend|StoreBackend|Logger|Storage))$/
const memberOf = (fact) => fact.split(/[?/]/)[0]

const { releases, names } = readListing()
const released = [...names]

test('the listing has every release', () => {
  assert.deepEqual(releases, [...RELEASES])
  assert.ok(released.length > 500)
})

test('the released exports, types, flags, commands, RPCs, messages and error codes exist', () => {
  const missing = released.flatMap(([name, additions]) => {
    const now = current.get(name)
    if (now === undefined) return [`${name} (${additions[0].release})`]
    const isKept = (fact) => now.includes(fact) || (SUPPLIED.test(name) && now.includes(`${memberOf(fact)}?`))
    return additions.flatMap(({ release, facts }) => facts.filter((fact) => !isKept(fact)).map((fact) => `${name}: ${fact} (${release})`))
  })
  assert.deepEqual(missing, [])
})

test('options and ports require only members that they had in their first release', () => {
  const added = released.flatMap(([name, additions]) => {
    const first = additions.findIndex(({ facts }) => facts.includes('(type)'))
    if (!SUPPLIED.test(name) || first === -1) return []
    const known = new Set(additions.slice(0, first + 1).flatMap(({ facts }) => facts.map(memberOf)))
    return (current.get(name) ?? []).filter((fact) => !fact.includes('?') && !known.has(memberOf(fact))).map((fact) => `${name}: ${fact}`)
  })
  assert.deepEqual(added, [])
})

test('the released HTTP routes are served', async (t) => {
  const { endpoints } = await startCluster(t, { size: 1 })
  for (const route of ['/healthz', '/livez', '/readyz', '/health', '/version', '/metrics', '/status', '/console', '/console/cluster']) {
    const response = await fetch(`http://${endpoints[0]}${route}`)
    assert.equal(response.status, 200, `${route}: ${await response.text()}`)
  }
  const rpcs = released.filter(([name]) => name.startsWith('rpc '))
  for (const route of rpcs.flatMap(([, additions]) => additions.flatMap(({ facts }) => facts))) {
    const response = await fetch(`http://${endpoints[0]}${route}`)
    assert.equal(response.status, 405, `GET ${route}: ${await response.text()}`)
  }
})
