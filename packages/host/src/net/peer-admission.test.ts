/** Tests which peers are admitted, and how moved members are found, over real sockets. */
import type { Socket } from 'node:net'
import { crc32 } from 'node:zlib'
import { ManualClock, type Member } from '@balsa/raft'
import { decodePeerHandshake, encodeFrame, encodeRefusal, encodeWelcome, PEER_MAGIC, PeerFrame } from '@balsa/raft/internal'
import { afterEach, describe, expect, it } from 'vitest'
import type { PeerMemory } from './peer-context.js'
import { CLUSTER, goodHello, helloBytes, member, type Node, one, RawClient, TestBench, three, two, until } from './tcp.test-support.js'

const bench = new TestBench()
const clients: RawClient[] = []

afterEach(async () => {
  for (const client of clients.splice(0)) client.socket.destroy()
  await bench.dispose()
})

function dial(node: Node, change: Partial<typeof goodHello> = {}): RawClient {
  const client = new RawClient(node.address).write(helloBytes({ ...goodHello, ...change }))
  clients.push(client)
  return client
}

const answered = async (client: RawClient) => {
  await until(() => client.frames.length > 0, 'an answer')
  return decodePeerHandshake(client.frames[0] ?? new Uint8Array(0))
}

const message = (text: string) => encodeFrame(Buffer.concat([Uint8Array.of(PeerFrame.message), Buffer.from(text)]), crc32)

/** Starts a node that advertises its address. */
async function start(id: Member['id'], options: Parameters<TestBench['start']>[2] = {}): Promise<Node> {
  let address = ''
  const node = await bench.start(id, {}, { peerAddress: () => address, ...options })
  address = node.address
  return node
}

describe('a member with another data directory', () => {
  it('refuses a member with a new data directory, names both IDs, and still accepts the original', async () => {
    const node = await bench.start(one)
    node.transport.setPeers([member(two, '127.0.0.1:1')])
    expect(await answered(dial(node, { incarnation: 0xa }))).toMatchObject({ type: 'welcome' })
    expect(await answered(dial(node, { incarnation: 0xb }))).toEqual({
      type: 'refusal',
      refusal: {
        code: 'DISK_REPLACED',
        ours: 'met member 000000000002 with data directory 00000000000a',
        theirs: 'data directory 00000000000b',
        incarnation: expect.any(Number),
      },
    })
    expect(await answered(dial(node, { incarnation: 0xa }))).toMatchObject({ type: 'welcome' })
  })

  it("detects a peer's new data directory on outgoing connections too", async () => {
    const a = await bench.start(one)
    const peer = await bench.fakePeer()
    a.transport.setPeers([member(two, peer.address)])
    dial(a, { incarnation: 0xa })
    await until(() => a.states.includes('2 up'), 'the first handshake')
    await until(() => a.events.some((event) => event.type === 'refused' && event.by === 'us'), 'the refusal')
    expect(a.events).toContainEqual(
      expect.objectContaining({ type: 'refused', by: 'us', peer: two, error: expect.objectContaining({ code: 'DISK_REPLACED' }) }),
    )
  })

  it('tells a member with a new data directory that it was refused', async () => {
    const a = await start(one)
    const b = await start(two, { incarnation: 1 })
    a.transport.setPeers([member(two, b.address)])
    b.transport.setPeers([member(one, a.address)])
    await until(() => a.states.includes('2 up') && b.states.includes('1 up'), 'connections')
    await b.transport.close()
    const wiped = await start(two, { incarnation: 2 })
    wiped.transport.setPeers([member(one, a.address)])
    const refusal = () => wiped.events.find((event) => event.type === 'refused' && event.by === 'peer')
    await until(() => refusal() !== undefined, 'the refusal')
    expect(refusal()).toMatchObject({ peer: one, error: { code: 'DISK_REPLACED', family: 'fatal' } })
    expect(a.received).toEqual([])
  })
})

describe('a member with another data directory, whose log is empty', () => {
  it('receives DISK_REPLACED even if the peer that dialed it first has disconnected', async () => {
    const asked: Socket[] = []
    const address = await bench.listen((socket) => socket.once('data', () => asked.push(socket)))
    const wiped = await bench.start(one)
    const caller = dial(wiped, { peerAddress: address })
    await until(() => asked.length === 2, 'its own calls')
    caller.socket.destroy()
    await until(() => wiped.states.includes('2 down'), 'the end of the call')
    const refusal = encodeRefusal({ code: 'DISK_REPLACED', ours: 'data directory a', theirs: 'data directory b' })
    for (const socket of asked) socket.write(Buffer.concat([PEER_MAGIC, encodeFrame(refusal, crc32)]))
    const told = () => wiped.events.find((event) => event.type === 'refused' && event.by === 'peer')
    await until(() => told() !== undefined, 'the refusal')
    expect(told()).toMatchObject({ peer: two, error: { code: 'DISK_REPLACED' } })
  })
})

describe('a member that is removed before its log has a configuration', () => {
  it('tells a removed member of its removal, even after disconnecting it', async () => {
    const a = await start(one)
    const b = await start(two)
    a.transport.setPeers([member(two, b.address)])
    await until(() => a.states.includes('2 up') && b.states.includes('1 up'), 'connections')
    a.transport.setPeers([], [two])
    const refusal = () => b.events.find((event) => event.type === 'refused' && event.by === 'peer')
    await until(() => refusal() !== undefined, 'the refusal')
    expect(refusal()).toMatchObject({ peer: one, error: { code: 'MEMBER_REMOVED' } })
  })
})

describe("a peer's first connection", () => {
  it('accepts a new peer only after its incarnation (data directory ID) is durable', async () => {
    const writes: (() => void)[] = []
    const memory: PeerMemory = {
      meet: (_id, incarnation) => new Promise((resolve) => void writes.push(() => resolve(incarnation))),
      setMembers: () => Promise.resolve(),
    }
    const node = await bench.start(one, {}, { memory })
    node.transport.setPeers([member(two, '127.0.0.1:1')])
    const client = dial(node).write(message('early'))
    await until(() => writes.length === 1, 'the hello')
    await new Promise((resolve) => setImmediate(resolve))
    expect([client.bytes.length, node.received.length]).toEqual([0, 0])
    for (const write of writes) write()
    expect(await answered(client)).toMatchObject({ type: 'welcome' })
    await until(() => node.received.length === 1, 'the message that waited')
  })

  it('refuses a new peer if the ID of its data directory cannot be recorded', async () => {
    const memory: PeerMemory = { meet: () => Promise.reject(new Error('disk full')), setMembers: () => Promise.resolve() }
    const node = await bench.start(one, {}, { memory })
    node.transport.setPeers([member(two, '127.0.0.1:1')])
    expect(await answered(dial(node))).toMatchObject({ refusal: { code: 'UNAVAILABLE', ours: expect.stringContaining('disk full') } })
  })
})

describe('a removed member', () => {
  it('disconnects a removed member, and then refuses it with MEMBER_REMOVED', async () => {
    const node = await bench.start(one)
    node.transport.setPeers([member(two, '127.0.0.1:1')])
    const client = dial(node)
    expect(await answered(client)).toMatchObject({ type: 'welcome' })
    node.transport.setPeers([], [two])
    await until(() => client.closed, 'the end of the connection')
    expect(await answered(dial(node))).toMatchObject({ refusal: { code: 'MEMBER_REMOVED', theirs: 'member 000000000002' } })
    expect(await answered(dial(node, { peerAddress: '127.0.0.1:1' }))).toMatchObject({ refusal: { code: 'MEMBER_REMOVED' } })
  })
})

describe('a peer that is not in the configuration', () => {
  it('dials an unknown peer at its advertised address until it disconnects', async () => {
    const joiner = await start(one)
    const leader = await start(two)
    joiner.transport.setPeers([])
    leader.transport.setPeers([member(one, joiner.address)])
    await until(() => joiner.states.includes('2 up'), 'the connection')
    leader.transport.send(one, 'append', Uint8Array.of(1))
    await until(() => joiner.received.length === 1, 'a message from the unknown peer')
    joiner.transport.send(two, 'append', Uint8Array.of(2))
    await until(() => leader.received.length === 1, 'the answer')
    // The joiner must stay connected to the leader even after it receives a configuration that omits the leader.
    joiner.transport.setPeers([member(three, '127.0.0.1:1')])
    joiner.transport.send(two, 'append', Uint8Array.of(3))
    await until(() => leader.received.length === 2, 'another answer')
    await leader.transport.close()
    await until(() => joiner.states.at(-1) === '2 down', 'the end')
    const { dropped } = joiner.transport.statistics
    joiner.transport.send(two, 'append', Uint8Array.of(4))
    await until(() => joiner.transport.statistics.dropped === dropped + 1, 'the end of the last attempt to reach it')
  })

  it("keeps an unknown peer's connection when it is added to the configuration", async () => {
    const joiner = await start(one)
    const leader = await start(two)
    leader.transport.setPeers([member(one, joiner.address)])
    await until(() => joiner.states.includes('2 up') && leader.states.includes('1 up'), 'connections')
    joiner.transport.setPeers([member(two, leader.address)])
    joiner.transport.send(two, 'append', Uint8Array.of(1))
    await until(() => leader.received.length === 1, 'a message')
    expect(joiner.states).toEqual(['2 up'])
  })

  it('refuses an unknown peer if 16 unknown peers are already connected', async () => {
    const node = await bench.start(one)
    node.transport.setPeers([])
    for (let id = 10; id < 26; id++) {
      expect(await answered(dial(node, { memberId: id as never, peerAddress: '127.0.0.1:1' }))).toMatchObject({ type: 'welcome' })
    }
    expect(await answered(dial(node, { memberId: 26 as never, peerAddress: '127.0.0.1:1' }))).toMatchObject({
      refusal: { code: 'UNAVAILABLE', ours: expect.stringContaining('16 unknown peers') },
    })
  })
})

describe('a member whose address has changed', () => {
  it('dials a moved member at its advertised address, and at its configured one once that fails', async () => {
    const a = await start(one)
    const b = await start(two)
    a.transport.setPeers([member(two, '127.0.0.1:1')])
    b.transport.setPeers([member(one, a.address)])
    a.transport.send(two, 'control', Uint8Array.of(1))
    await until(() => {
      a.transport.send(two, 'control', Uint8Array.of(1))
      return b.received.length > 0
    }, 'a message at the new address')
    // The configuration now has the same address, so the connection stays.
    const states = [...a.states]
    a.transport.setPeers([member(two, b.address)])
    a.transport.send(two, 'control', Uint8Array.of(2))
    await until(() => b.received.at(-1)?.message[0] === 2, 'a message')
    expect(a.states).toEqual(states)
    const moved = await bench.fakePeer()
    a.transport.setPeers([member(two, moved.address)])
    await b.transport.close()
    await until(() => moved.accepted.size === 2 || a.events.some(({ type }) => type === 'refused'), 'the newer address')
  })

  it('keeps the advertised address when a snapshot brings an older configuration', async () => {
    const [a, b] = [await start(one), await start(two)]
    for (const node of [a, b]) node.transport.setPeers([member(one, a.address), member(two, b.address)])
    await until(() => a.transport.peerVersion(two) !== null && b.transport.peerVersion(one) !== null, 'connections')
    b.transport.setPeers([member(one, '127.0.0.1:1')])
    expect(b.transport.peerAddressOf(one)).toBe(a.address)
    expect(b.transport.peerVersion(one)).not.toBeNull()
  })

  it('finds a member through address hints when the whole cluster has moved', async () => {
    const b = await bench.start(two)
    const a = await bench.start(one, {}, { addressHints: new Map([[two, b.address]]) })
    b.transport.setPeers([member(one, '127.0.0.1:1')])
    a.transport.setPeers([member(two, '127.0.0.1:1')])
    await until(() => {
      a.transport.send(two, 'control', Uint8Array.of(1))
      return b.received.length > 0
    }, 'a message at the hinted address')
    expect(a.events.some((event) => event.type === 'disconnected' && event.remote === '127.0.0.1:1')).toBe(true)
  })
})

describe('a member whose address was taken by another', () => {
  it('ends the backoff and redials a member as soon as that member connects to us', async () => {
    const a = await bench.start(one, {}, { clock: new ManualClock() })
    const welcome = encodeWelcome({ clusterId: CLUSTER, memberId: three, protocol: 8, incarnation: 33 })
    const other = await bench.fakePeer(Buffer.concat([PEER_MAGIC, encodeFrame(welcome, crc32)]))
    a.transport.setPeers([member(two, other.address)])
    await until(() => a.events.filter(({ type }) => type === 'disconnected').length === 2, 'both lanes to back off')
    expect(await answered(dial(a))).toMatchObject({ type: 'welcome' })
    await until(() => other.dials() === 4, 'another attempt', 5000)
  })
})

describe('malformed handshake responses', () => {
  it('backs off for a long time after a few malformed handshake responses', async () => {
    const a = await bench.start(one, { minBackoffMs: 1, maxBackoffMs: 1 })
    const peer = await bench.fakePeer(Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n'))
    a.transport.setPeers([member(two, peer.address)])
    const late = () => a.events.filter((event) => event.type === 'disconnected' && event.retryInMs >= 5000)
    await until(() => late().length === 2, 'both lanes to back off')
    expect(a.events.filter(({ type }) => type === 'malformed')).toHaveLength(6)
  })
})
