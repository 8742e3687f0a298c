import { existsSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DEFAULT_LIMITS, soleMember } from '@balsa/host/internal'
import { SILENT_LOGGER } from '@balsa/raft/internal'
import { Member } from '@balsa/server'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { pickPort } from '../../../../tests/support/ports.mjs'
import { run } from '../../../cli/src/cli.test-support.js'
import { connect, type MemberOrClientOptions, openStore, replicate, testStore } from '../../../balsa/src/index.js'
import { KeyvBalsa } from '../../../adapters/src/keyv.js'

const secret = 's'.repeat(32)
const other = 'o'.repeat(32)
const EVENTUALLY = { timeout: 20_000 }
const QUICKLY = { deadlineMs: 700 }

let root = ''
let members: Record<string, string> = {}
let warnings: string[] = []
const opened: { close(): Promise<void> }[] = []

async function kept<Store extends { close(): Promise<void> }>(opening: Promise<Store>): Promise<Store> {
  opened.unshift(await opening)
  return opening
}
const address = async () => `127.0.0.1:${await pickPort()}`
const logger = { ...SILENT_LOGGER, warn: (_: object, message: string) => void warnings.push(message) }
const open = (id?: string, more: Partial<MemberOrClientOptions> = {}) =>
  kept(openStore({ id, dataDir: id && join(root, id), members, secret, clientIfUnlisted: true, worker: false, logger, ...more }))
async function three() {
  members = { ...members, b: await address(), c: await address() }
  return Promise.all([open('a'), open('b'), open('c')])
}
const ctl = (line: string) => run([...line.split(' '), '--endpoints', `peer://${members['a']}`], { environment: { BALSA_SECRET: secret } })

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'balsa-clients-'))
  members = { a: await address() }
  warnings = []
})
afterEach(async () => {
  for (const store of opened.splice(0)) await store.close()
  await rm(root, { recursive: true })
})

describe('clientIfUnlisted', { timeout: 60_000 }, () => {
  it('waits for the cluster, and has the calls of a member', async () => {
    const opening = open('web', { openTimeoutMs: Infinity })
    const [a] = await three()
    const client = await opening
    expect([client.isClient, a.isClient, existsSync(join(root, 'web'))]).toEqual([true, false, false])
    const mirror = await client.mirror({ prefix: 'k' })
    client.queue<string>('mail').work(async ({ data }) => {
      await a.put('k', data)
    })
    await a.queue<string>('mail').add('sent')
    await expect.poll(() => mirror.get('k')?.text(), EVENTUALLY).toBe('sent')
    await new KeyvBalsa(client).set('cached', '1')
    expect(await new KeyvBalsa(a).get('cached')).toBe('1')
    await client.transferLeadership('b')
    const status = await client.status()
    expect(status).toMatchObject({ ready: true, leader: 'b', name: 'web', role: 'follower', memberId: 0 })
    expect(Object.keys(status).sort()).toEqual(Object.keys(await a.status()).sort())
    await client.addMember('d', await address(), { learner: true })
    expect(await client.members()).toHaveLength(4)
    const { revision } = await a.put('last', '1')
    expect((await client.backup(join(root, 'backup'))).revision).toBeGreaterThanOrEqual(revision)
    await client.close()
    expect(await client.stopped).toBeNull()
    await expect(client.status()).rejects.toMatchObject({ code: 'STOPPED' })
  })

  it('follows the members while it is idle, until none has a listed address', async () => {
    const stores = await three()
    const client = await kept(connect({ members, secret }))
    await client.put('k', 'v')
    for (const [at, id] of ['a', 'b', 'c'].entries()) {
      await stores[at]?.close()
      members = { ...members, [id]: await address() }
      await open(id)
      await expect.poll(() => client.endpoints, EVENTUALLY).toContain(members[id])
    }
    expect(await client.increment('n')).toBe(1)
    await client.close()
  })

  it('is not ready without a member, and stops when the cluster is replaced', async () => {
    const [a, client] = await Promise.all([open('a'), open(undefined, { deadlineMs: 500 })])
    await client.put('k', 'v', { deadlineMs: 10_000 })
    await a.close()
    expect(await client.status()).toMatchObject({ ready: false, leader: null, reason: expect.stringContaining('ECONNREFUSED') })
    expect(await client.metrics()).toContain('balsa_remote_connected 0')
    await open('a', { dataDir: join(root, 'new') })
    expect(await client.stopped).toMatchObject({ code: 'CLUSTER_MISMATCH' })
  })

  it("refuses a member's directory until that member is removed, and warns of a possible misspelling", async () => {
    const [a, , c] = await three()
    await c.close()
    const dataDir = join(root, 'c')
    await expect(open('C', { dataDir })).rejects.toThrow(/does not list "C", but .* has the data of member c/)
    await expect.poll(async () => (await a.members()).filter(({ healthy }) => healthy).length, EVENTUALLY).toBe(2)
    await open('cc')
    expect(warnings.join()).toContain('The cluster is missing c')
    await a.removeMember('c')
    await open('C', { dataDir })
    expect(warnings.join()).toContain('a removed member')
    await (await openStore({ dataDir: join(root, 'single') })).close()
    await expect(open('single')).rejects.toThrow(/another cluster or a single node/)
  })

  it('explains what is missing', async () => {
    for (const id of ['a', 'web']) await expect(open(id, { secret: undefined })).rejects.toThrow(/needs secret/)
    await expect(open('a', { dataDir: undefined })).rejects.toThrow(/dataDir is missing/)
    await expect(open('A', { openTimeoutMs: 200 })).rejects.toThrow(/does not list "A".*; a \(.*ECONNREFUSED/)
    await expect(open('A', { signal: AbortSignal.timeout(50) })).rejects.toMatchObject({ code: 'ABORTED' })
    for (const bad of [{ secret: undefined }, { secret: 'short' }, { members: {} }, { login: { user: 'u', password: 'p' } }])
      await expect(connect({ members, secret, ...bad })).rejects.toMatchObject({ code: 'INVALID' })
  })
})

describe('clients at the peer port', { timeout: 60_000 }, () => {
  it('need the secret', async () => {
    const reasons: unknown[] = []
    const a = await open('a', { logger: { ...logger, warn: (fields) => void reasons.push(Reflect.get(fields, 'reason')) } })
    const withOneDown = { ...members, b: await address() }
    await expect(connect({ members: withOneDown, secret: other, ...QUICKLY })).rejects.toThrow(/a \(.*did not accept the secret/)
    await expect(connect({ endpoints: Object.values(members), ...QUICKLY })).rejects.toMatchObject({ code: 'DEADLINE' })
    expect(await a.metrics()).toContain('balsa_client_connections_accepted_total 0')
    expect(reasons).toContain('TLS: the other side offered another secret, or none')
  })

  it('are refused by replicate, and by a store without a secret', async () => {
    const counter = await kept(
      replicate({ id: 'a', members, secret, dataDir: join(root, 'r'), version: 1, initial: {}, commands: { none: () => 0 } }),
    )
    await expect(connect({ members, secret, ...QUICKLY })).rejects.toThrow(/accepts no clients: it belongs to replicate/)
    await counter.close()
    await kept(openStore({ id: 'a', members, dataDir: join(root, 'a'), worker: false }))
    await expect(connect({ members, secret, ...QUICKLY })).rejects.toThrow(/no secret/)
    await expect(connect({ endpoints: Object.values(members), ...QUICKLY })).rejects.toMatchObject({ code: 'DEADLINE' })
  })

  it('keep working while the secret is rotated, after which the old one is refused', async () => {
    const rotating = { secret: other, previousSecret: secret }
    let a = await open('a')
    const client = await kept(connect({ members, ...rotating }))
    await a.close()
    a = await open('a', rotating)
    expect(await client.increment('n')).toBe(1)
    const old = await kept(connect({ members, secret }))
    await kept(connect({ members, secret: other }))
    await a.close()
    await open('a', { secret: other })
    expect(await client.increment('n')).toBe(2)
    await expect(old.get('n', QUICKLY)).rejects.toThrow(/did not accept the secret/)
    await client.close()
  })

  it("count against the clients' connection limit, and not the peers'", async () => {
    const maxConnections = DEFAULT_LIMITS.maxConnectionsPerAddress + 2
    const listenPeer = { host: '127.0.0.1', port: await pickPort() }
    members = { a: `127.0.0.1:${listenPeer.port}` }
    const ports = { ports: 'peer', listenPeer, listenClient: listenPeer, peerSecret: secret, clientLimits: { maxConnections } } as const
    const member = await kept(Member.start({ ...soleMember(), ...ports, name: 'default', dataDir: root, logger }))
    warnings = []
    for (let count = 0; count < maxConnections; count++) await kept(connect({ members, secret }))
    await expect(connect({ members, secret, ...QUICKLY })).rejects.toThrow(/connection limit/)
    expect(member.metrics.connections.get({})).toBe(maxConnections)
    expect(warnings.join()).not.toContain('peer port')
  })

  it('have all rights when authentication is enabled, unlike those at the client port', async () => {
    const clientAddress = await address()
    await open('a', { clientAddress })
    const client = await open()
    for (const line of ['user add root --no-password', 'user grant-role root root', 'auth enable', 'user list', 'put k v', 'get k --etcd'])
      expect(await ctl(line), line).toMatchObject({ code: 0 })
    await client.put('large', 'x'.repeat(100_000))
    await client.backup(join(root, 'backup'))
    const anonymous = await kept(connect({ endpoints: [clientAddress] }))
    await expect(anonymous.get('k')).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    expect((await run(['user', 'list', '--endpoints', clientAddress], { environment: { BALSA_SECRET: secret } })).code).not.toBe(0)
  })

  it('of a copy are not told the addresses of the original', async () => {
    for (const store of await three()) await store.close()
    const original = Object.values(members)
    members = { a: await address(), b: await address(), c: await address() }
    await Promise.all([open('a'), open('b')])
    const client = await kept(connect({ members, secret }))
    expect((await client.admin.members()).members.map((member) => member.address)).toContain(original[2])
    await client.status()
    expect([...client.endpoints].sort()).toEqual(Object.values(members).sort())
  })

  it('include balsactl', async () => {
    await three()
    for (const line of ['put k v', 'member list', 'endpoint health', 'endpoint defrag', `snapshot save ${join(root, 'backup')}`])
      expect(await ctl(line), line).toMatchObject({ code: 0 })
    expect(await ctl('status')).toMatchObject({ code: 0, out: expect.stringContaining(members['c'] ?? '?') })
    members = { ...members, d: await address() }
    expect((await ctl(`member add d ${members['d']} --no-wait`)).out).toMatch(/^openStore.*id: "d"/)
    expect((await (await open('d', { join: true })).members()).map(({ clientAddress }) => clientAddress)).toEqual(['', '', '', ''])
    const file = join(root, 'secret')
    await writeFile(file, `${secret}\n`)
    expect((await run(['get', 'k', '--endpoints', members['b'] ?? '', '--secret-file', file])).out).toContain('v')
    await writeFile(file, other)
    for (const line of ['status', 'get k', 'user list'])
      expect(JSON.stringify(await ctl(`${line} --secret-file ${file} --timeout 700ms`))).toContain('did not accept the secret')
    for (const [value, line, hints] of [
      [other, 'status', 1],
      [other, 'get k', 1],
      [secret, 'get k', 0],
    ] as const) {
      await writeFile(file, `BALSA_SECRET='${value}'\n`)
      const { err } = await ctl(`${line} --dotenv ${file} --timeout ${hints === 0 ? '30s' : '700ms'}`)
      expect([err.split('Docker Compose').length - 1, err.includes(value)], err).toEqual([hints, false])
    }
    expect((await run(['status', '--endpoints', `peer://${members['a']}`])).err).toContain('set BALSA_SECRET')
  })
})

it('every store has metrics without a client port', async () => {
  for (const store of [await open('a'), await kept(openStore({ dataDir: join(root, 'single') })), await kept(testStore())]) {
    await store.put('k', 'v')
    const text = await store.metrics()
    for (const line of ['balsa_keys 1', 'balsa_ready 1', 'balsa_role{role="leader"} 1']) expect(text).toContain(`\n${line}\n`)
    expect(text).not.toMatch(/^process_/m)
  }
  for (const client of [await open(), await kept(connect({ members, secret }))])
    expect(await client.metrics()).toContain('balsa_remote_has_leader 1')
})
