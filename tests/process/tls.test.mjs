// @ts-check
/** Tests that members with TLS on both ports survive the leader's death, and reload renewed certificates while they run. */
import assert from 'node:assert/strict'
import { copyFile, mkdtemp, readFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { LocalCluster, until } from '../support/local-cluster.mjs'
import { root } from '../../scripts/processes.mjs'

const pem = (/** @type {string} */ name) => join(root, 'packages/host/src/testdata/tls', name)

test("members with TLS survive the leader's death, and reload certificates without a restart", async () => {
  const directory = await mkdtemp(join(tmpdir(), 'balsa-tls-'))
  const [cert, key] = [join(directory, 'own.pem'), join(directory, 'own.key')]
  /** @param {string} name */
  const use = async (name) => {
    await copyFile(pem(`${name}.key`), key)
    await copyFile(pem(`${name}.pem`), cert)
  }
  await use('server')
  const cluster = await LocalCluster.start({ directory, tls: { cert, key, ca: pem('ca.pem') } })
  try {
    assert.equal((await cluster.balsactl(['put', 'a', '1'])).out, 'OK\n')
    const leader = await until(() => cluster.leader(), { what: 'a leader' })
    await cluster.kill(leader)
    assert.equal((await cluster.balsactl(['put', 'b', '2', '--timeout', '20s'])).out, 'OK\n')

    await use('client')
    const up = cluster.members.filter((member) => member !== leader)
    for (const { name, logFile } of up) {
      const renewed = async () => (await readFile(logFile, 'utf8')).split('reloaded the TLS files').length > 2
      await until(renewed, { what: `${name} to take the certificates for both ports` })
    }
    await cluster.start(leader)
    await cluster.ready(leader)
    assert.equal((await cluster.balsactl(['get', 'a'])).out, '1\n')
    assert.equal((await cluster.balsactl(['status'])).out.match(/\tready$/gm)?.length, 3)
  } finally {
    await cluster.destroy()
  }
})
