/** Programs written for a release keep working: everything in its API snapshot is still there. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { publicApi } from './public-api.mjs'
import { RELEASES } from './released-build.mjs'
import { startCluster } from './support.mjs'

const current = await publicApi(root)

/** Matches the types that programs construct or implement. A new required member in one would break their compilation. */
const SUPPLIED =
  /(Options| (Transport|TransportHandlers|StateMachine|DurableState|FileSystem|Clock|Random|Dialer|Connection|Backend|StoreBackend|Logger|Storage))$/
const memberOf = (fact) => fact.split(/[?/]/)[0]

for (const release of RELEASES) {
  const lines = readFileSync(new URL(`api-${release}.txt`, import.meta.url), 'utf8')
    .trimEnd()
    .split('\n')
  const released = lines.map((line) => line.split(' |')).map(([name, facts]) => [name, facts.split(' ').slice(1)])

  test(`exports, types, flags, commands, RPCs, messages and error codes of ${release} exist`, () => {
    assert.ok(released.length > 500)
    const missing = released.flatMap(([name, facts]) => {
      const now = current.get(name)
      if (now === undefined) return [name]
      const kept = (fact) => now.includes(fact) || (SUPPLIED.test(name) && now.includes(`${memberOf(fact)}?`))
      return facts.filter((fact) => !kept(fact)).map((fact) => `${name}: ${fact}`)
    })
    assert.deepEqual(missing, [])
  })

  test(`options and ports of ${release} have no new required member`, () => {
    const added = released
      .filter(([name, facts]) => SUPPLIED.test(name) && facts.includes('(type)'))
      .flatMap(([name, facts]) => {
        const known = new Set(facts.map(memberOf))
        return (current.get(name) ?? [])
          .filter((fact) => !fact.includes('?') && !known.has(memberOf(fact)))
          .map((fact) => `${name}: ${fact}`)
      })
    assert.deepEqual(added, [])
  })

  test(`the HTTP routes of ${release} are served`, async (t) => {
    const { endpoints } = await startCluster(t, { size: 1 })
    for (const route of ['/healthz', '/livez', '/readyz', '/health', '/version', '/metrics', '/status', '/console', '/console/cluster']) {
      const response = await fetch(`http://${endpoints[0]}${route}`)
      assert.equal(response.status, 200, `${route}: ${await response.text()}`)
    }
    for (const route of released.filter(([name]) => name.startsWith('rpc ')).flatMap(([, routes]) => routes)) {
      const response = await fetch(`http://${endpoints[0]}${route}`)
      assert.equal(response.status, 405, `GET ${route}: ${await response.text()}`)
    }
  })
}
