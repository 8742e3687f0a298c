/** A client that has missed a rotation of the secret or of a CA warns with the reason, and its calls fail with a hint that fits. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { connect, openStore } from 'balsa'
import { execute } from '../compat/checks.mjs'
import { TestAuthority } from '../support/certificates.mjs'
import { until } from '../support/local-cluster.mjs'
import { HOST, pickPort } from '../support/ports.mjs'
import { scratch } from './deployment.mjs'

const skip = await execute('openssl', ['version']).then(
  () => false,
  () => 'openssl is not installed',
)
const warnings = []
process.on('warning', ({ message }) => warnings.push(message))

/** Restarts a member with the options `after`, and then with `before` again, while a client runs a worker and a watch. */
async function missRotation({ address, before, after, openClient, reason, hint }) {
  let member = await openStore(before)
  const restart = async (options) => {
    await member.close()
    member = await openStore(options)
  }
  const client = await openClient()
  try {
    const job = new Promise((resolve) => client.queue('mail').work(resolve))
    const watch = await client.startWatch('key')
    await restart(after)
    const own = () => warnings.filter((message) => message.includes(address))
    await until(() => own().length > 0, { what: 'a warning', timeoutMs: 60_000 })
    for (const expected of [reason, hint]) assert.match(own()[0], expected)
    await assert.rejects(client.put('key', 'lost', { deadlineMs: 3000 }), { code: 'DEADLINE', message: reason, hint })

    await restart(before)
    await Promise.all([member.put('key', 'new'), member.queue('mail').add(1), job, watch.next()])
    assert.equal(own().length, 1)
  } finally {
    await client.close()
    await member.close()
  }
}

describe('a missed rotation', { concurrency: true, timeout: 180_000 }, () => {
  const unlisted = (options) => openStore({ ...options, id: 'web', clientIfUnlisted: true })
  for (const [name, open] of Object.entries({ connect, clientIfUnlisted: unlisted })) {
    test(`of the secret, with ${name}`, async (t) => {
      const address = `${HOST}:${await pickPort()}`
      const access = { members: { a: address }, secret: 'a'.repeat(32) }
      const before = { ...access, id: 'a', dataDir: scratch(t), worker: false }
      const after = { ...before, secret: 'b'.repeat(32) }
      await missRotation({
        address,
        before,
        after,
        openClient: () => open(access),
        reason: /did not accept the secret/,
        hint: /current secret/,
      })
    })
  }

  for (const protocol of ['balsa', 'etcd']) {
    for (const [side, reason] of Object.entries({ members: /certificate/, clients: /closed|ECONNRESET|EPIPE/ })) {
      test(`of the CA of the ${side}, with the protocol ${protocol}`, { skip }, async (t) => {
        const [directory, address] = [scratch(t), `${HOST}:${await pickPort()}`]
        const [old, next] = ['old', 'next'].map((name) => new TestAuthority(join(directory, name)).issue(name, { hosts: `IP:${HOST}` }))
        const before = { dataDir: join(directory, 'data'), clientAddress: address, clientTlsFiles: old }
        const after = { ...before, clientTlsFiles: side === 'members' ? next : { ...old, ca: next.ca } }
        const openClient = () => connect({ endpoints: [`https://${address}`], tlsFiles: old, protocol })
        await missRotation({ address, before, after, openClient, reason, hint: /current CA/ })
      })
    }
  }
})
