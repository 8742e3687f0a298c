/** A new member needs only a ReadIndex to catch up, so its gate also works under a leader of the previous release. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BALSAD, until } from '../support/local-cluster.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'
import { startCluster } from './support.mjs'

const [key, value] = [btoa('key'), btoa('the secret')]
const RANGE = { key, serializable: true }
const ROOT = { name: 'root', password: 'password' }

async function call({ endpoint }, path, request, token = '') {
  const options = { method: 'POST', headers: { authorization: token }, body: JSON.stringify(request) }
  return (await fetch(`http://${endpoint}/v3/${path}`, options)).text()
}

/** Repeats a call from the moment that the port opens, until its response matches. No response may hold the value. */
const refusal = (member, path, request, token, expected) =>
  until(
    async () => {
      const response = await call(member, path, request, token).catch(() => '')
      return response.includes(value) || expected.test(response) ? response : null
    },
    { what: `a response to ${path}`, intervalMs: 2 },
  ).then((response) => assert.match(response, expected))

test(`${PREVIOUS}: an upgraded member that missed auth enable lets only users in`, async (t) => {
  const cluster = await startCluster(t, { program: releasedBuild().balsad, flags: ['--election-timeout=1000'] })
  const leader = await until(() => cluster.leader(), { what: 'a leader' })
  const member = cluster.members.find((each) => each !== leader)
  await call(member, 'kv/put', { key, value })
  await cluster.stop(member)
  for (let count = 0; count < 8; count++) await call(leader, 'kv/put', { key: btoa('filler'), value: 'A'.repeat(1_000_000) })
  await call(leader, 'auth/user/add', ROOT)
  await call(leader, 'auth/user/grant', { user: 'root', role: 'root' })
  assert.doesNotMatch(await call(leader, 'auth/enable', {}), /error/)

  await cluster.start(Object.assign(member, { program: BALSAD }))
  const calls = Object.entries({ 'kv/range': RANGE, 'maintenance/snapshot': {} })
  await Promise.all(calls.map(([path, request]) => refusal(member, path, request, '', /user name is empty/)))
  const { token } = JSON.parse(await call(member, 'auth/authenticate', ROOT))
  assert.ok((await call(member, 'kv/range', RANGE, token)).includes(value))

  await Promise.all(cluster.members.map((each) => cluster.kill(each)))
  await cluster.start(member)
  await refusal(member, 'kv/range', RANGE, token, /no leader|timed out/)
})
