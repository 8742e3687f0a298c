// @ts-check
/** Three members on hosts of a private network, where nftables can drop one host's large packets. It uses only etcd's flags and API. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { execute } from '../compat/checks.mjs'
import { until } from '../support/local-cluster.mjs'
import { privateNetwork, whyNoPrivateNetwork } from '../support/private-network.mjs'

/** @typedef {import('../support/private-network.mjs').Host} Host */

export const skip = (await whyNoPrivateNetwork()) || ((await execute('sh', ['-c', 'command -v nft'])).code !== 0 && 'needs nftables')

const DROP_LARGE = `nft add table ip mtu; nft add chain ip mtu input '{ type filter hook input priority 0; }'
nft add rule ip mtu input ip saddr "$1" meta length gt 1400 drop`

/** @param {string} directory @param {readonly (readonly string[])[]} commands one for each member */
export async function startCluster(directory, commands) {
  const { hub, hosts } = await privateNetwork(directory, ['n0', 'n1', 'n2'])
  const initial = hosts.map(({ ip }, at) => `n${at}=http://${ip}:2380`).join(',')
  const processes = hosts.map((host, at) => {
    const [peer, client] = [`http://${host.ip}:2380`, `http://${host.ip}:2379`]
    return host.start([
      ...(commands[at] ?? []),
      ...['--name', `n${at}`, '--data-dir', join(directory, `n${at}`), '--initial-cluster', initial],
      ...[
        '--listen-peer-urls',
        peer,
        '--initial-advertise-peer-urls',
        peer,
        '--listen-client-urls',
        client,
        '--advertise-client-urls',
        client,
      ],
    ])
  })
  /** Returns the response's body, or '' after two seconds. @param {Host} host @param {string} path @param {object} [body] */
  const request = (host, path, body) => {
    const data = body === undefined ? [] : ['-d', JSON.stringify(body)]
    return hub.run(['curl', '--noproxy', '*', '-sm', '2', ...data, `http://${host.ip}:2379${path}`]).catch(() => '')
  }
  /** Returns whether the write was acknowledged. @param {Host} host @param {number} bytes */
  const put = async (host, bytes) =>
    (await request(host, '/v3/kv/put', { key: 'a2V5', value: Buffer.alloc(bytes).toString('base64') })).includes('"revision"')
  /** @param {Host} host */
  const status = async (host) => {
    const { header, leader, raftTerm } = JSON.parse((await request(host, '/v3/maintenance/status', {})) || '{}')
    return { leads: leader !== undefined && leader === header.member_id, term: Number(raftTerm) }
  }
  const findLeader = async () => {
    for (const host of hosts) if ((await status(host)).leads) return host
    return null
  }
  for (const host of hosts) await until(() => put(host, 1), { what: 'a first write', timeoutMs: 90_000, intervalMs: 200 })
  const leader = await until(findLeader, { what: 'a leader' })
  const follower = hosts.find((host) => host !== leader)
  assert.ok(follower)
  /** Drops the large packets between this host and the other members. Clients are not affected. @param {Host} victim */
  const dropLarge = async (victim) => {
    for (const other of hosts.filter((host) => host !== victim))
      await Promise.all([victim.shell(DROP_LARGE, other.ip), other.shell(DROP_LARGE, victim.ip)])
  }
  /** Gives the leader a wrong MTU and a write of 2 KB. Returns the seconds until a follower takes a write again, or null after a minute. */
  const breakLeader = async () => {
    await dropLarge(leader)
    const beganMs = performance.now()
    assert.equal(await put(leader, 2000), false)
    while (performance.now() - beganMs < 60_000) if (await put(follower, 2000)) return (performance.now() - beganMs) / 1000
    return null
  }
  const repair = () => Promise.all(hosts.map((host) => host.shell('nft flush ruleset')))
  return { hub, hosts, processes, leader, follower, request, put, status, dropLarge, breakLeader, repair }
}
