// @ts-check
/** A bit flips in the data file of a member: nobody is given the wrong value, and the member ends with the reason. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { connect, openStore } from '../../packages/balsa/dist/index.js'
import { LocalCluster, until } from '../../scripts/local-cluster.mjs'

const [RIGHT, WRONG] = ['balance: 100', 'balance: 900']
const root = mkdtempSync(join(tmpdir(), 'balsa-damaged-'))
after(() => rmSync(root, { recursive: true, force: true }))

/** @param {string} dataDir */
function flip(dataDir) {
  const path = join(dataDir, 'tables', readFileSync(join(dataDir, 'tables', 'CURRENT'), 'latin1').trim())
  const content = readFileSync(path, 'latin1')
  assert.ok(content.includes(RIGHT))
  writeFileSync(path, content.replaceAll(RIGHT, WRONG), 'latin1')
}

test('a member ends, and its client has the right value from another one', async (context) => {
  const cluster = await LocalCluster.start({ directory: join(root, 'cluster') })
  context.after(() => cluster.close())
  const member = cluster.member('n1')
  const ask = async () => (await fetch(`http://${member.endpoint}/v3/kv/range`, { method: 'POST', body: '{"key":"aw=="}' })).text()
  assert.equal((await cluster.balsactl(['put', 'k', RIGHT])).code, 0)
  await until(async () => (await ask()).includes(btoa(RIGHT)), { what: 'n1 to have the value' })
  await cluster.stop(member, 60_000)
  flip(member.dataDir)
  await cluster.start(member)
  await cluster.ready(member)
  // Clients read at the leader.
  await until(async () => (await cluster.balsactl(['transfer-leader', 'n1'])).code === 0, { what: 'n1 to lead' })
  const { child } = member
  const store = await connect({ endpoints: cluster.endpoints })
  context.after(() => store.close())
  assert.equal((await store.get('k'))?.text(), RIGHT)
  // Should another one have come to lead meanwhile.
  assert.ok(!(await ask().catch(String)).includes(btoa(WRONG)))
  await until(() => member.child === null, { what: 'n1 to end' })
  assert.equal(child?.exitCode, 1)
  await until(async () => /CORRUPT.*state-\d+\.mdb is damaged/.test(await cluster.lastWords(member, 1)), { what: 'its last words' })
})

test('a store in this process says so to every call, and can be closed', async () => {
  const dataDir = join(root, 'embedded')
  const first = await openStore({ dataDir })
  await first.put('k', RIGHT)
  await first.close()
  flip(dataDir)
  const store = await openStore({ dataDir })
  await assert.rejects(store.get('k'), { code: 'CORRUPT' })
  await assert.rejects(store.get('other'), { code: 'CORRUPT' })
  await assert.rejects(store.put('other', 'v'), /CORRUPT|is damaged/)
  await store.close()
})
