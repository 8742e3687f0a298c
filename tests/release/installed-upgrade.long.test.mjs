/** The previous release's cluster upgrades to the installed package under writes. BALSA_UPGRADE_KEYS sets the size of the store. */
import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { MAX_CLUSTER_VERSION } from '@balsa/machine/internal'
import { connect } from 'balsa'
import { succeed } from '../compat/checks.mjs'
import { until } from '../support/local-cluster.mjs'
import { packTarball } from '../support/tarball.mjs'
import { oldClusterUnderWrites } from './old-cluster.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'

const KEYS = Number(process.env.BALSA_UPGRADE_KEYS ?? 5000)
const BATCH_KEYS = 125
const LOADERS = 8
const keyOf = (at) => `loaded/${String(at).padStart(9, '0')}`
const valueOf = (at) => String(at).padEnd(256, '.')

const folder = await mkdtemp(join(tmpdir(), 'balsa-upgrade-'))
after(() => rm(folder, { recursive: true, force: true }))

/** Installs the packed package, and returns the path of its balsad. */
async function install() {
  const [tarball, app] = [await packTarball(folder), join(folder, 'app')]
  await succeed(['npm', 'install', '--prefix', app, '--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline', tarball], {
    cwd: folder,
  })
  return join(app, 'node_modules/.bin/balsad')
}

/** Writes all keys in a scattered order (a prime stride). */
async function load([endpoint]) {
  let next = 0
  const loader = async () => {
    while (next < KEYS) {
      const numbers = Array.from({ length: Math.min(BATCH_KEYS, KEYS - next) }, () => (next++ * 100_000_007) % KEYS)
      const body = JSON.stringify({ success: numbers.map((at) => ({ request_put: { key: btoa(keyOf(at)), value: btoa(valueOf(at)) } })) })
      const send = async () => (await (await fetch(`http://${endpoint}/v3/kv/txn`, { method: 'POST', body })).json()).succeeded
      await until(send, { what: 'a batch of puts', timeoutMs: 120_000 })
    }
  }
  await Promise.all(Array.from({ length: LOADERS }, loader))
}

test(`a ${PREVIOUS} cluster with ${KEYS} keys upgrades under writes with nothing lost`, async (t) => {
  const balsad = await install()
  const { cluster, writes, restart, verify, version } = await oldClusterUnderWrites(t, releasedBuild(), { load })
  for (const member of cluster.members) await restart(member, balsad)
  for (const member of cluster.members)
    await until(async () => (await version(member)) === MAX_CLUSTER_VERSION, { what: 'the newest cluster version' })
  await writes()
  await verify()

  const store = await connect({ endpoints: cluster.endpoints, deadlineMs: 120_000 })
  t.after(() => store.close())
  let count = 0
  for await (const { key, value } of store.entries({ prefix: 'loaded/' }))
    assert.equal(`${Buffer.from(key).toString()} ${Buffer.from(value).toString()}`, `${keyOf(count)} ${valueOf(count++)}`)
  assert.equal(count, KEYS)
  await store.close()
  for (const { logFile } of cluster.members) assert.doesNotMatch(await readFile(logFile, 'utf8'), /CORRUPT/)
})
