// @ts-check
/** Tests peer URLs as etcd's procedures use them: for joining, with several URLs per member, and for the move to TLS. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { get } from 'node:https'
import { join } from 'node:path'
import { test } from 'node:test'
import { TestAuthority } from '../support/certificates.mjs'
import { until } from '../support/local-cluster.mjs'
import { balsad, call, credentials, freeUrl, request, scratch, tlsFlags, writeEverywhere } from './deployment.mjs'

const LONG_TIMEOUTS = { ETCD_HEARTBEAT_INTERVAL: '100', ETCD_ELECTION_TIMEOUT: '1000' }

/** @type {Record<string, (directory: string) => readonly string[]>} */
const SECURITY = {
  'no TLS': () => [],
  'auto-TLS': () => ['--peer-auto-tls'],
  'a secret': (directory) => {
    writeFileSync(join(directory, 'secret'), `\ufeff${'0123456789abcdef'.repeat(4)}\r\n`)
    return ['--peer-secret-file=secret']
  },
  'separate server and client certificates': (directory) => {
    const authority = new TestAuthority(directory)
    const { cert, key } = authority.issue('out', { usage: 'clientAuth' })
    const server = tlsFlags(authority.issue('in', { usage: 'serverAuth' }), 'peer-')
    return [...server, `--peer-client-cert-file=${cert}`, `--peer-client-key-file=${key}`, '--peer-cert-allowed-cn=in,out']
  },
}

for (const [name, prepare] of Object.entries(SECURITY))
  test(`a member joins on any ports with the peer URLs that MemberAdd returns: ${name}`, async (t) => {
    const directory = scratch(t)
    const security = prepare(directory)
    const scheme = security.length === 0 ? 'http' : 'https'
    const [first, second, peerURLs] = [await freeUrl(), await freeUrl(), [await freeUrl(scheme), await freeUrl(scheme)]]
    await balsad(
      directory,
      ['--name=a', `--listen-client-urls=${first}`, `--listen-peer-urls=${await freeUrl(scheme)}`, ...security],
      LONG_TIMEOUTS,
    )
    /** @type {{ member: { ID: string }, members: { name?: string, peerURLs: string[] }[] }} */
    const { member: added, members } = await call(first, 'cluster/member/add', { peerURLs })
    await balsad(directory, [`--listen-client-urls=${second}`, `--listen-peer-urls=${peerURLs.join()}`, ...security], {
      ...LONG_TIMEOUTS,
      ETCD_NAME: 'b',
      ETCD_INITIAL_CLUSTER: members.flatMap((member) => member.peerURLs.map((url) => `${member.name ?? 'b'}=${url}`)).join(),
      ETCD_INITIAL_ADVERTISE_PEER_URLS: peerURLs.join(),
      ETCD_INITIAL_CLUSTER_STATE: 'existing',
    })
    await writeEverywhere([first, second])
    const id = BigInt(added.ID).toString(16)
    assert.deepEqual([id.length, JSON.parse((await request(second, '/status')).text).memberId], [16, id])
    assert.equal((await call(second, 'maintenance/status', {})).header.member_id, added.ID)
    const entry = `"name":"b","peerURLs":${JSON.stringify(peerURLs)}`
    await until(async () => JSON.stringify(await call(first, 'cluster/member/list', {})).includes(entry), { what: 'b in the list' })
    const measured = /^etcd_network_peer_round_trip_time_seconds_count\{To="\w+"\} [1-9]/m
    await until(async () => measured.test((await request(first, '/metrics')).text), { what: 'a round trip', intervalMs: 200 })
  })

test('a peer with another common name, or a revoked certificate, cannot join', async (t) => {
  const directory = scratch(t)
  const authority = new TestAuthority(directory)
  const [own, other, revoked] = [authority.issue('own'), authority.issue('other'), authority.issue('revoked')]
  const peer = await freeUrl('https')
  const checks = ['--peer-cert-allowed-cn=own,revoked', `--peer-crl-file=${authority.revoke('revoked', 'PEM')}`]
  await balsad(directory, [`--listen-client-urls=${await freeUrl()}`, `--listen-peer-urls=${peer}`, ...tlsFlags(own, 'peer-'), ...checks])
  const ask = (/** @type {typeof own} */ files) => once(get(`${peer}/members`, { ...credentials(files), agent: false }), 'response')
  assert.equal((await ask(own))[0].resume().statusCode, 200)
  for (const files of [other, revoked]) await assert.rejects(ask(files))
})

test('members connect over Unix sockets, and use a second URL if the first is unreachable', async (t) => {
  const directory = scratch(t)
  const [a, b] = [await freeUrl(), await freeUrl()]
  const cluster = '--initial-cluster=a=unix://localhost:1,a=unix://localhost:2,b=unix://localhost:3'
  await Promise.all([
    balsad(
      directory,
      [
        '--name=a',
        `--listen-client-urls=${a}`,
        '--listen-peer-urls=unix://localhost:2',
        '--initial-advertise-peer-urls=unix://localhost:1,unix://localhost:2',
        cluster,
      ],
      LONG_TIMEOUTS,
    ),
    balsad(directory, ['--name=b', `--listen-client-urls=${b}`, '--listen-peer-urls=unix://localhost:3', cluster], LONG_TIMEOUTS),
  ])
  await writeEverywhere([a, b])
})

test('a running cluster moves to peer TLS member by member', async (t) => {
  const directory = scratch(t)
  const certificates = tlsFlags(new TestAuthority(directory).issue('peer'), 'peer-')
  const members = await Promise.all(['a', 'b', 'c'].map(async (name) => ({ name, client: await freeUrl(), peer: await freeUrl() })))
  const cluster = `--initial-cluster=${members.map(({ name, peer }) => `${name}=${peer}`).join()}`
  /** @param {(typeof members)[number]} member @param {readonly string[]} flags */
  const start = ({ name, client, peer }, flags) =>
    balsad(directory, [`--name=${name}`, `--listen-client-urls=${client}`, `--listen-peer-urls=${peer}`, cluster, ...flags], LONG_TIMEOUTS)
  const running = await Promise.all(members.map((member) => start(member, [])))
  for (const scheme of ['http', 'https'])
    for (const [at, member] of members.entries()) {
      const peer = member.peer.replace('http', scheme)
      const { header } = await call(member.client, 'cluster/member/list', {})
      await call(member.client, 'cluster/member/update', { ID: header.member_id, peerURLs: [peer] })
      await running[at]?.end('SIGTERM')
      running[at] = await start({ ...member, peer }, certificates)
      await writeEverywhere(members.map(({ client }) => client))
    }
  for (const { peer } of members) await assert.rejects(fetch(`${peer}/members`))
})
