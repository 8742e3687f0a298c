/** Tests the peer port's handshake and framing against hostile and broken peers, over real sockets. */
import { crc32 } from 'node:zlib'
import { asMemberId } from '@balsa/raft'
import { decodePeerHandshake, encodeFrame, encodeHello, encodeRefusal, encodeWelcome, PEER_MAGIC, PeerFrame } from '@balsa/raft/internal'
import * as fc from 'fast-check'
import { afterEach, describe, expect, it } from 'vitest'
import type { TcpTransportLimits } from './peer-context.js'
import { CLUSTER, goodHello, helloBytes, member, type Node, one, RawClient, startNode, three, two, until } from './tcp.test-support.js'

const nodes: Node[] = []
const clients: RawClient[] = []

afterEach(async () => {
  for (const client of clients.splice(0)) client.socket.destroy()
  await Promise.all(nodes.splice(0).map(({ transport }) => transport.close()))
})

/** Starts member 1, with members 2 and 3 configured at addresses that refuse connections. */
async function victim(limits: Partial<TcpTransportLimits> = {}): Promise<Node> {
  const node = await startNode(one, limits)
  nodes.push(node)
  node.transport.setPeers([member(one, node.address), member(two, '127.0.0.1:1'), member(three, '127.0.0.1:1')])
  return node
}

function dial(node: Node): RawClient {
  const client = new RawClient(node.address)
  clients.push(client)
  return client
}

const message = (text: string) => encodeFrame(Buffer.concat([Uint8Array.of(PeerFrame.message), Buffer.from(text)]), crc32)

/** The node must still serve a well-behaved peer. */
async function expectStillServing(node: Node): Promise<void> {
  const before = node.received.length
  const client = dial(node)
  client.write(helloBytes({ ...goodHello, memberId: three }), message('still there'))
  await until(() => node.received.length > before, 'a message after the attack')
  expect(Buffer.from(node.received.at(-1)?.message ?? []).toString()).toBe('still there')
}

it('sends unsolicited pongs while a large message is arriving, because the ping is queued behind it', async () => {
  const client = dial(await victim())
  client.write(helloBytes(goodHello))
  await until(() => client.frames.length === 1, 'the welcome')
  client.write(message('x'.repeat(1000)).subarray(0, 500))
  await until(() => client.frames.length === 2, 'a pong')
  expect([...(client.frames[1] ?? [])]).toEqual([PeerFrame.pong])
})

const header = (length: number, checksum = 0) => {
  const bytes = Buffer.alloc(8)
  bytes.writeUInt32LE(length, 0)
  bytes.writeUInt32LE(checksum, 4)
  return bytes
}

describe('an unauthenticated peer', () => {
  it.each<[string, Uint8Array]>([
    ['garbage', Buffer.from('\x99garbage that means nothing')],
    ['zeros', Buffer.alloc(100)],
    ['a TLS hello', Buffer.from('16030100c8010000c40303', 'hex')],
    ['HTTP/1.1', Buffer.from('GET / HTTP/1.1\r\nHost: x\r\n\r\n')],
    ['the HTTP/2 preface', Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')],
    ['the client protocol', Buffer.from('BALSAC\0\x01')],
    ['a zero length', Buffer.concat([PEER_MAGIC, header(0)])],
    ['a hello above its limit', Buffer.concat([PEER_MAGIC, header(1025)])],
    ['a frame of 2^31 - 1 bytes', Buffer.concat([PEER_MAGIC, header(0x7fff_ffff)])],
    ['a frame of 2^32 - 1 bytes', Buffer.concat([PEER_MAGIC, header(0xffff_ffff)])],
    ['a wrong checksum', Buffer.concat([PEER_MAGIC, header(3, 1), Buffer.from('abc')])],
    ['a message before the hello', Buffer.concat([PEER_MAGIC, message('hi')])],
    [
      'a welcome before the hello',
      Buffer.concat([PEER_MAGIC, encodeFrame(encodeWelcome({ clusterId: 1, memberId: two, protocol: 8, incarnation: 22 }), crc32)]),
    ],
    [
      'a refusal before the hello',
      Buffer.concat([PEER_MAGIC, encodeFrame(encodeRefusal({ code: 'MALFORMED', ours: '', theirs: '' }), crc32)]),
    ],
    ['an unknown frame type', Buffer.concat([PEER_MAGIC, encodeFrame(Uint8Array.of(99), crc32)])],
    [
      'a hello with trailing bytes',
      Buffer.concat([PEER_MAGIC, encodeFrame(Buffer.concat([encodeHello(goodHello), Uint8Array.of(0)]), crc32)]),
    ],
  ])('disconnects an unauthenticated peer without a response after %s', async (_name, bytes) => {
    const node = await victim()
    const client = dial(node).write(bytes)
    await until(() => client.closed, 'the end of the connection')
    expect(client.bytes.length).toBe(0)
    expect(node.events).toContainEqual(expect.objectContaining({ type: 'malformed', direction: 'incoming', peer: null }))
    await expectStillServing(node)
  })

  it('disconnects a peer that does not complete the handshake in time', async () => {
    const node = await victim({ handshakeTimeoutMs: 20 })
    const silent = dial(node)
    const slow = dial(node).write(PEER_MAGIC.subarray(0, 5))
    const half = dial(node).write(helloBytes(goodHello).subarray(0, 20))
    await until(() => silent.closed && slow.closed && half.closed, 'the end of silent connections')
    expect(node.events.filter(({ type }) => type === 'rejected').length).toBe(3)
    await expectStillServing(node)
  })

  it('keeps serving after a peer disconnects in the middle of a frame', async () => {
    const node = await victim()
    const client = dial(node).write(helloBytes(goodHello), message('x'.repeat(1000)).subarray(0, 500))
    await until(() => client.bytes.length > 0, 'the welcome')
    client.socket.destroy()
    await until(() => node.states.includes('2 down'), 'the connection to be noticed as closed')
    expect(node.received).toEqual([])
    await expectStillServing(node)
  })

  it('keeps serving after random input', async () => {
    const node = await victim()
    const chunk = fc.oneof(
      fc.uint8Array({ maxLength: 300 }),
      fc.uint8Array({ minLength: 1, maxLength: 40 }).map((body) => encodeFrame(body, crc32)),
      fc.constantFrom(helloBytes(goodHello), Buffer.from(PEER_MAGIC), message('m'), encodeFrame(Uint8Array.of(PeerFrame.ping), crc32)),
    )
    await fc.assert(
      fc.property(fc.array(chunk, { minLength: 1, maxLength: 6 }), async (chunks) => {
        const client = dial(node)
        client.write(...chunks)
        client.socket.end()
        await until(() => client.closed, 'the end of the connection')
      }),
      { numRuns: 100 },
    )
    await expectStillServing(node)
  })
})

describe('a mismatched handshake', () => {
  it.each<[string, Partial<typeof goodHello>, string, RegExp, RegExp]>([
    ['another cluster', { clusterId: 78 }, 'CLUSTER_MISMATCH', /cluster 0{10}4d/, /cluster 0{10}4e/],
    ['another member expected', { expectedPeer: asMemberId(5) }, 'IDENTITY_MISMATCH', /1/, /5/],
    ["the node's own id", { memberId: one }, 'IDENTITY_MISMATCH', /1 itself/, /1/],
    ['an unknown member without an address', { memberId: asMemberId(9) }, 'UNAVAILABLE', /no such member/, /9/],
    ['newer versions only', { protocol: { min: 98, max: 99 } }, 'VERSION_MISMATCH', /versions 8 to \d+$/, /98 to 99/],
    [
      'older versions only',
      { protocol: { min: 7, max: 7 } },
      'VERSION_MISMATCH',
      /versions 8 to \d+$/,
      /7 to 7: .*remove its max.* the new one$/,
    ],
  ])('refuses a hello, with the reason: %s', async (_name, change, code, ours, theirs) => {
    const node = await victim()
    const client = dial(node).write(helloBytes({ ...goodHello, ...change }), message('must not arrive'))
    await until(() => client.closed, 'the end of the connection')
    const frame = decodePeerHandshake(client.frames[0] ?? new Uint8Array(0))
    expect(frame).toEqual({ type: 'refusal', refusal: { code, ours: expect.stringMatching(ours), theirs: expect.stringMatching(theirs) } })
    expect(node.events).toContainEqual(
      expect.objectContaining({ type: 'refused', direction: 'incoming', error: expect.objectContaining({ code }) }),
    )
    expect(node.received).toEqual([])
    await expectStillServing(node)
  })

  it('refuses another framing version with VERSION_MISMATCH', async () => {
    const node = await victim()
    const client = dial(node).write('BALSAP\0\x02')
    await until(() => client.closed, 'the end of the connection')
    expect(decodePeerHandshake(client.frames[0] ?? new Uint8Array(0))).toMatchObject({
      type: 'refusal',
      refusal: { code: 'VERSION_MISMATCH' },
    })
  })

  it('closes the transport although a refused peer stays connected', async () => {
    const node = await victim()
    const client = dial(node)
    client.socket.pause()
    client.write(helloBytes({ ...goodHello, clusterId: 1 }))
    await until(() => node.events.some(({ type }) => type === 'refused'), 'the refusal')
    await node.transport.close()
    expect(node.clock.pending).toBe(0)
  })
})

describe('an accepted peer', () => {
  async function admitted(node: Node, lane: 'append' | 'control' = 'append'): Promise<RawClient> {
    const client = dial(node).write(helloBytes({ ...goodHello, lane }))
    await until(() => client.bytes.length > 0, 'the welcome')
    expect(decodePeerHandshake(client.frames[0] ?? new Uint8Array(0))).toEqual({
      type: 'welcome',
      welcome: { clusterId: CLUSTER, memberId: one, protocol: 8, incarnation: expect.any(Number) },
    })
    return client
  }

  it.each<[string, Uint8Array]>([
    ['a frame above the limit', header(1000 - 8 + 1)],
    ['a zero length', header(0)],
    ['a wrong checksum', header(1, 5).subarray(0, 8)],
    ['a second hello', encodeFrame(encodeHello(goodHello), crc32)],
    ['an unknown type', encodeFrame(Uint8Array.of(99, 1), crc32)],
    ['a ping with a body', encodeFrame(Uint8Array.of(PeerFrame.ping, 1), crc32)],
  ])('disconnects an accepted peer that sends %s', async (_name, bytes) => {
    const node = await victim({ maxFrameBytes: 1000 })
    const client = await admitted(node)
    client.write(message('before'), bytes, Uint8Array.of(4))
    await until(() => client.closed, 'the end of the connection')
    expect(node.received.map(({ message: bytesReceived }) => Buffer.from(bytesReceived).toString())).toEqual(['before'])
    expect(node.events).toContainEqual(expect.objectContaining({ type: 'malformed', peer: two }))
    await expectStillServing(node)
  })

  it('accepts a frame of exactly maxFrameBytes', async () => {
    const node = await victim({ maxFrameBytes: 1000 })
    const client = await admitted(node)
    client.write(message('x'.repeat(1000 - 9)))
    await until(() => node.received.length === 1, 'the message')
  })

  it("closes a peer's old connection when it reconnects, but only in the same lane", async () => {
    const node = await victim()
    const first = await admitted(node)
    const control = await admitted(node, 'control')
    const second = await admitted(node)
    await until(() => first.closed, 'the end of the first connection')
    second.write(message('second'))
    control.write(message('control'))
    await until(() => node.received.length === 2, 'messages on the others')
    expect(node.states).toEqual(['2 up'])
  })

  it('disconnects a peer that is no longer a member', async () => {
    const node = await victim()
    const client = await admitted(node)
    node.transport.setPeers([member(one, node.address)])
    await until(() => client.closed, 'the end of the connection')
    expect(node.states).toEqual(['2 up', '2 down'])
  })

  it('responds to a ping with a pong', async () => {
    const node = await victim()
    const client = await admitted(node)
    client.write(encodeFrame(Uint8Array.of(PeerFrame.ping), crc32))
    await until(() => client.frames.length === 2, 'the pong')
    expect([...(client.frames[1] ?? [])]).toEqual([PeerFrame.pong])
  })
})

describe('connections at the limit', () => {
  it('evicts the oldest connections without a handshake, so that members can still connect', async () => {
    const node = await victim({ maxConnections: 3 })
    const existing = dial(node).write(helloBytes(goodHello))
    await until(() => existing.bytes.length > 0, 'the welcome')
    const idle = [dial(node), dial(node)]
    await until(() => idle.every(({ socket }) => !socket.connecting), 'idle connections')
    const extra = [dial(node), dial(node)]
    await until(() => idle.every(({ closed }) => closed), 'the earlier connections to close')
    existing.write(message('still here'))
    await until(() => node.received.length === 1, 'the message')
    expect(node.events.filter((event) => event.type === 'rejected' && event.reason === 'too many connections').length).toBe(2)
    expect(extra.some(({ closed }) => closed)).toBe(false)
    await expectStillServing(node)
  })

  it('limits the connections from one address too', async () => {
    const node = await victim({ maxConnectionsPerAddress: 2 })
    const clients = [dial(node), dial(node)]
    await until(() => clients.every(({ socket }) => !socket.connecting), 'two connections')
    const third = dial(node)
    await until(() => clients.some(({ closed }) => closed), 'the first connection to close')
    expect([clients[1]?.closed, third.closed]).toEqual([false, false])
  })
})
