// @ts-check
/** Replaces the store's intermediate CA in the three steps of docs/access.md, under load and without restarting a member. */
import assert from 'node:assert/strict'
import { until } from '../../support/local-cluster.mjs'

/** @typedef {import('./authority.mjs').Intermediate} Intermediate */

const ACCOUNTS = '/api/v1/namespaces/default/serviceaccounts'
const LONG_WAIT = { timeoutMs: 120_000, intervalMs: 500 }

/** @param {import('../kubernetes.mjs').Context} context */
export async function rotate({ api, plane, checks }) {
  const {
    hub,
    nodes,
    authorities: { first, second },
  } = plane
  const both = `${plane.pki}/etcd/ca.crt`
  /** @param {string} ca @param {Intermediate} client @param {...string} args */
  const curl = (ca, { cert, key }, ...args) =>
    hub.run(['curl', '--noproxy', '*', '-fsS', '--cacert', ca, '--cert', cert, '--key', key, ...args])
  /**
   * Waits until a request to both ports of every member succeeds, or fails if `works` is false.
   * @param {string} ca @param {Intermediate} client @param {boolean} works
   */
  const everywhere = async (ca, client, works) => {
    for (const url of nodes.flatMap(({ host }) => [`https://${host.ip}:2379/version`, `https://${host.ip}:2380/members`]))
      await until(
        () =>
          curl(ca, client, url).then(
            () => works,
            () => !works,
          ),
        { what: url, ...LONG_WAIT },
      )
  }
  await checks.check('members trust their intermediate CA, and not its sibling', async () => {
    await everywhere(first.ca, first, true)
    await everywhere(first.ca, second, false)
  })
  // Restart the API server, because it reads its CA file only on startup.
  plane.trust('hub', second, first)
  await api.stop()
  await api.start(plane.endpoints)
  await checks.check('the CA is rotated under load, without a failed write or a lost event', async () => {
    const watch = await api.watch(ACCOUNTS, (await api.call('GET', ACCOUNTS)).metadata.resourceVersion)
    const written = /** @type {string[]} */ ([])
    const state = { client: first, done: false }
    const load = async () => {
      while (!state.done) {
        written.push((await api.call('POST', ACCOUNTS, { metadata: { name: `load-${written.length}` } })).metadata.resourceVersion)
        // Also write with curl, which makes a new TLS handshake each time. The API server reuses its connections, so it tests no handshake.
        const url = `https://${nodes[written.length % nodes.length]?.host.ip}:2379/v3/kv/put`
        await curl(both, state.client, url, '-d', '{"key":"bG9hZA=="}')
      }
    }
    const steps = async () => {
      for (const { name } of nodes) plane.trust(name, second, first)
      await everywhere(first.ca, second, true)
      state.client = second
      await plane.renew({ name: 'hub', host: hub }, ['apiserver-etcd-client', 'etcd-server'])
      for (const node of nodes) await plane.renew(node, ['etcd-server', 'etcd-peer'])
      await everywhere(second.ca, second, true)
      for (const { name } of nodes) plane.trust(name, second)
      await everywhere(second.ca, first, false)
    }
    await Promise.all([load(), steps().finally(() => (state.done = true))])
    await until(() => watch.events.length >= written.length, { what: 'all events', ...LONG_WAIT })
    watch.close()
    assert.deepEqual(watch.events, written)
    process.stdout.write(`  ${2 * written.length} writes during the rotation\n`)
  })
  plane.trust('hub', second)
  await checks.check('a restarted member rejoins the others under the new CA alone', async () => {
    const leader = await plane.leader()
    await leader.running?.end('SIGTERM')
    await plane.start(leader)
  })
}
