/** Tests which connection a response takes. The test plays the leader, member two, on raw sockets. */
import type { Socket } from 'node:net'
import { crc32 } from 'node:zlib'
import { ManualClock } from '@balsa/raft'
import { encodeFrame, FrameDecoder, PeerFrame } from '@balsa/raft/internal'
import { afterEach, expect, it } from 'vitest'
import { goodHello, helloBytes, member, one, RawClient, TestBench, two, until } from './tcp.test-support.js'

const bench = new TestBench()
afterEach(() => bench.dispose())

const frame = (...body: number[]): Uint8Array => encodeFrame(Uint8Array.from(body), crc32)
const PING = frame(PeerFrame.ping)
const PONG = frame(PeerFrame.pong)
const HEARTBEAT = frame(PeerFrame.message, 0)

const messagesIn = (bodies: readonly Uint8Array[]) => bodies.filter(([type]) => type === PeerFrame.message).map((body) => body[1])

function framesOf(socket: Socket): Uint8Array[] {
  const bodies: Uint8Array[] = []
  const decoder = new FrameDecoder({ crc32, maxBodyBytes: 1 << 20 })
  socket.on('data', (data: Uint8Array) => {
    decoder.push(data)
    for (let body = decoder.next(); body !== null; body = decoder.next()) bodies.push(body)
  })
  return bodies
}

/** Starts a follower whose own link has just had a pong. `opening` is what the leader sends first on its connection. */
async function follower(opening: readonly Uint8Array[] = [PING, HEARTBEAT]) {
  const clock = new ManualClock()
  let pongs = 0
  const node = await bench.start(one, {}, { clock, onRoundTrip: () => pongs++ })
  const peer = await bench.fakePeer()
  node.transport.setPeers([member(two, peer.address)])
  await until(() => node.transport.peerVersion(two) !== null, 'the link')
  const link = peer.accepted.get('control') as Socket
  const onLink = framesOf(link)
  const leader = new RawClient(node.address).write(helloBytes({ ...goodHello, lane: 'control' }), ...opening)
  bench.sockets.push(leader.socket)
  await until(() => node.received.length === 1, 'the heartbeat')
  let sent = 0
  /** Sends a message, and tells where it arrives. */
  const send = async ({ isResponse = true, length = 1 } = {}): Promise<'link' | 'back'> => {
    const number = ++sent
    node.transport.send(two, 'control', new Uint8Array(length).fill(number), undefined, isResponse)
    await until(() => messagesIn([...onLink, ...leader.frames]).includes(number), `message ${number}`)
    return messagesIn(onLink).includes(number) ? 'link' : 'back'
  }
  const pong = async (): Promise<void> => {
    const before = pongs
    link.write(PONG)
    await until(() => pongs > before, 'the pong')
  }
  expect(await send()).toBe('link')
  await pong()
  return { node, clock, link, onLink, leader, send, pong }
}

it('returns a response on the connection of a peer that began with a ping', async () => {
  const { node, send } = await follower()
  expect([await send(), await send({ isResponse: false }), await send({ length: 4096 }), await send()]).toEqual([
    'back',
    'link',
    'link',
    'back',
  ])
  expect(node.transport.statistics).toMatchObject({ sent: 5, writes: 5, dropped: 0 })
})

it('returns no response to a peer that began with a message', async () => {
  const { send } = await follower([HEARTBEAT, PING])
  expect(await send()).toBe('link')
})

it('begins its own control connection with a ping, and receives responses on it', async () => {
  const { node, link, onLink } = await follower()
  expect(onLink.map(([type]) => type)).toEqual([PeerFrame.ping, PeerFrame.message])
  link.write(frame(PeerFrame.message, 9))
  await until(() => node.received.length === 2, 'the response')
  expect(node.received.map(({ from, message }) => [from, ...message])[1]).toEqual([two, 9])
  expect(node.events).toEqual([])
})

it('keeps pinging on its own link, and responds there until the pong arrives', async () => {
  const { clock, onLink, send, pong } = await follower()
  clock.advance(1000)
  expect([await send(), await send()]).toEqual(['link', 'link'])
  expect(onLink.filter(([type]) => type === PeerFrame.ping)).toHaveLength(2)
  await pong()
  expect(await send()).toBe('back')
})

it('returns no response while its own link is down, as for a member that the peer refuses', async () => {
  const { node, link } = await follower()
  link.destroy()
  await until(() => node.transport.peerVersion(two) === null, 'the end of the link')
  const { writes } = node.transport.statistics
  node.transport.send(two, 'control', Uint8Array.of(9), undefined, true)
  expect(node.transport.statistics.writes).toBe(writes)
})

it("responds on its own link after the peer's connection has ended", async () => {
  const { leader, send } = await follower()
  leader.write(frame(0xff))
  await until(() => leader.closed, 'the end of the connection')
  expect(await send()).toBe('link')
})

it('drops a response that needs a later cluster version than the peer has', async () => {
  const { node } = await follower()
  node.transport.send(two, 'control', Uint8Array.of(9), 9, true)
  expect(node.transport.statistics.dropped).toBe(1)
})
