/** Programs written for the previous release keep working: all that it supported is still there. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { publicApi } from './public-api.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'
import { startCluster } from './support.mjs'

const [current, released] = [await publicApi(root), await publicApi(releasedBuild().root)]

/** What this release removes on purpose, as the test reports it. The changelog gives the upgrade step for each. */
const REMOVED = []
/** The members that this release newly requires in an options type or a port, on the same terms. */
const REQUIRED = []

/** Matches the types that programs construct or implement. A new required member in one would break their compilation. */
const SUPPLIED =
  /(Options| (Transport|TransportHandlers|StateMachine|DurableState|FileSystem|Clock|Random|Dialer|Connection|Backend|StoreBackend|Logger|Storage))$/
const memberOf = (fact) => fact.split(/[?/]/)[0]

test(`the supported exports, types, flags, commands, RPCs, messages and error codes of ${PREVIOUS} exist`, () => {
  assert.ok(released.size > 500)
  const missing = [...released].flatMap(([name, facts]) => {
    const now = current.get(name)
    if (now === undefined) return [name]
    const isKept = (fact) => now.includes(fact) || (SUPPLIED.test(name) && now.includes(`${memberOf(fact)}?`))
    return facts.filter((fact) => !isKept(fact)).map((fact) => `${name}: ${fact}`)
  })
  assert.deepEqual(new Set(missing), new Set(REMOVED))
})

test(`options and ports require only members that they had in ${PREVIOUS}`, () => {
  const added = [...released].flatMap(([name, facts]) => {
    if (!SUPPLIED.test(name) || !facts.includes('(type)')) return []
    const known = new Set(facts.map(memberOf))
    return (current.get(name) ?? []).filter((fact) => !fact.includes('?') && !known.has(memberOf(fact))).map((fact) => `${name}: ${fact}`)
  })
  assert.deepEqual(added, REQUIRED)
})

test('the released HTTP routes are served', async (t) => {
  const { endpoints } = await startCluster(t, { size: 1 })
  for (const route of ['/healthz', '/livez', '/readyz', '/health', '/version', '/metrics', '/status', '/console', '/console/cluster']) {
    const response = await fetch(`http://${endpoints[0]}${route}`)
    assert.equal(response.status, 200, `${route}: ${await response.text()}`)
  }
  const rpcs = [...released].filter(([name]) => name.startsWith('rpc '))
  for (const route of rpcs.flatMap(([, routes]) => routes)) {
    const response = await fetch(`http://${endpoints[0]}${route}`)
    assert.equal(response.status, 405, `GET ${route}: ${await response.text()}`)
  }
})
