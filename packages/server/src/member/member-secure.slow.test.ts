/** Tests members with client and peer TLS: they serve every protocol, and refuse unauthenticated clients. */
import { request } from 'node:https'
import { connect as connectPlain, type Socket } from 'node:net'
import { connect } from 'node:tls'
import { Client } from '@balsa/client'
import { crc32, NodeClock, NodeRandom, type TlsOptions } from '@balsa/host'
import { dialerFor } from '@balsa/host/internal'
import { SILENT_LOGGER } from '@balsa/raft/internal'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Member } from './member.js'
import { eventually, MemberCluster } from './member-cluster.test-support.js'
import { credentials, pem } from '../tls.test-support.js'

const source = { current: credentials('server'), onChange: () => undefined }
const logged: object[] = []
let cluster: MemberCluster

beforeAll(async () => {
  const limits = { clientLimits: { maxConnectionsPerAddress: 100 } }
  const logger = { ...SILENT_LOGGER, warn: (fields: object, message: string) => void logged.push({ ...fields, message }) }
  cluster = await MemberCluster.start(3, { clientTls: { source, demandCertificate: true }, peerTls: source, logger, ...limits })
  await cluster.ready()
})

afterAll(() => cluster.close())

/** Sends an HTTPS request to a member. */
function ask(member: Member, path: string, body: string | null, tls: TlsOptions = credentials('client')): Promise<string> {
  const { ca, cert, key } = tls
  const options = {
    method: body === null ? 'GET' : 'POST',
    agent: false,
    ca: ca as string,
    cert: cert as string,
    key: key as string,
  } as const
  return new Promise((resolve, reject) => {
    const call = request(`https://${member.clientAddress}${path}`, options, (response) => {
      let text = ''
      response.on('data', (chunk) => (text += chunk))
      response.on('end', () => resolve(text))
    })
    call.on('error', reject)
    call.end(body ?? undefined)
  })
}

const cuts = (member: Member): number => member.metrics.connectionsCut.get({ reason: 'tls' })

describe('with a certificate', () => {
  it('serves the gateway and the native protocol over TLS, even through a follower', async () => {
    const follower = cluster.follower()
    expect(JSON.parse(await ask(follower, '/v3/kv/put', '{"key":"YQ==","value":"MQ=="}'))).toMatchObject({ header: { revision: '2' } })
    expect(await ask(follower, '/health', null)).toContain('"true"')
    const clock = new NodeClock()
    const endpoints = [follower.clientAddress]
    const dialer = dialerFor(clock, { current: credentials('client') })
    await using client = Client.open({ endpoints, clock, random: new NodeRandom(), crc32, dialer })
    expect((await client.get('a'))?.text()).toBe('1')
    await client.put('b', 'x'.repeat(1_000_000))
    expect((await client.get('b'))?.value.length).toBe(1_000_000)
  })

  it('advertises https URLs', async () => {
    const { members } = JSON.parse(await ask(cluster.leader(), '/v3/cluster/member/list', '{}')) as {
      members: { clientURLs: string[]; peerURLs: string[] }[]
    }
    for (const { clientURLs, peerURLs } of members) for (const url of [...clientURLs, ...peerURLs]) expect(url).toMatch(/^https:/)
  })

  it('negotiates h2 or HTTP/1.1 from what the client offers', async () => {
    const chosen = (protocols: string[]) =>
      new Promise((resolve, reject) => {
        const [host = '', port] = cluster.leader().clientAddress.split(':')
        const { ca, cert, key } = credentials('client')
        const options = { host, port: Number(port), ca: ca as string, cert: cert as string, key: key as string, ALPNProtocols: protocols }
        const socket = connect(options, () => {
          resolve(socket.alpnProtocol)
          socket.destroy()
        })
        socket.once('error', reject)
      })
    expect(await chosen(['h2'])).toBe('h2')
    expect(await chosen(['h2', 'http/1.1'])).toBe('h2')
    expect(await chosen(['http/1.1'])).toBe('http/1.1')
  })
})

describe('an unauthenticated client', () => {
  it.each([
    ['without a certificate', { ca: pem('ca.pem') }],
    ['with a self-signed certificate', { ...credentials('stranger') }],
  ])('refuses and counts a client %s', async (_who, tls) => {
    const member = cluster.leader()
    const before = cuts(member)
    await expect(ask(member, '/health', null, tls)).rejects.toThrow()
    await eventually(() => cuts(member) > before)
  })

  it('logs failed TLS handshakes, with a rate limit', async () => {
    for (let at = 0; at < 2; at++) await expect(ask(cluster.leader(), '/health', null, { ca: pem('ca.pem') })).rejects.toThrow()
    await eventually(() => cuts(cluster.leader()) > 1)
    const reported = logged.filter((line) => 'message' in line && String(line.message).startsWith('TLS handshake'))
    expect(reported).toContainEqual(expect.objectContaining({ reason: 'tls', detail: expect.stringMatching(/certificate/) }))
    expect(reported.length).toBeLessThanOrEqual(cluster.members.length)
  })

  it('counts a client that sends plain text or stops halfway, but no health check that sends nothing', async ({ onTestFinished }) => {
    const impatient = await MemberCluster.start(1, {
      clientTls: { source, demandCertificate: true },
      clientLimits: { handshakeTimeoutMs: 300 },
    })
    onTestFinished(() => impatient.close())
    await impatient.ready()
    const member = impatient.leader()
    const [host = '', port = ''] = member.clientAddress.split(':')
    /** Resolves to what the member has sent, once it has closed the connection. */
    const visit = async (act: (socket: Socket) => unknown): Promise<string> => {
      const socket = connectPlain({ host, port: Number(port) }).on('error', () => undefined)
      const heard: Buffer[] = []
      act(socket.on('data', (data: Buffer) => heard.push(data)))
      await new Promise((resolve) => socket.once('close', resolve))
      return Buffer.concat(heard).toString('latin1')
    }
    await Promise.all([visit((socket) => socket.end()), visit(() => undefined)])
    expect(cuts(member)).toBe(0)
    expect(await visit((socket) => socket.write('GET /health HTTP/1.1\r\n\r\n'))).not.toContain('health')
    await visit((socket) => socket.write(Uint8Array.of(0x16, 3, 1)))
    await eventually(() => cuts(member) === 2)
  })
})
