/** Tests that a lane loses no message while it changes connections on a working network. */
import type { Socket } from 'node:net'
import { type Lane, ManualClock } from '@balsa/raft'
import { LANES } from '@balsa/raft/internal'
import { afterEach, describe, expect, it } from 'vitest'
import { socketsAs } from '../tls/tls.test-support.js'
import { parseAddress } from './address.js'
import { DEFAULT_LIMITS } from './peer-context.js'
import { pskPeerSockets } from './peer-psk.js'
import { type PeerSockets, PLAIN_SOCKETS } from './peer-sockets.js'
import { Resolver } from './resolver.js'
import { member, type Node, one, TestBench, two, until } from './tcp.test-support.js'

const bench = new TestBench()
afterEach(() => bench.dispose())

/** More than the system's buffers hold, so that part of it is still in the sender's queue. */
const MESSAGES = [1, 2, 3].map((byte) => new Uint8Array(8_000_000).fill(byte))

const firstBytes = ({ received }: Node) => received.map(({ message }) => message[0] ?? 0).sort((x, y) => x - y)
const failures = ({ events }: Node) => events.filter(({ type }) => type === 'disconnected')

/**
 * The first member's dials are slow, so the second opens its connections for it. Time stands still, apart from the wait before that
 * request. The second member then stops reading those connections.
 */
async function onRequestedConnections(sockets: PeerSockets = PLAIN_SOCKETS) {
  const [clockOfA, clockOfB] = [new ManualClock(), new ManualClock()]
  const held: (() => void)[] = []
  const dialedByB: Socket[] = []
  const holding: PeerSockets = { ...sockets, connect: (target, onReady) => sockets.connect(target, () => held.push(onReady)) }
  const recording: PeerSockets = {
    ...sockets,
    connect(target, onReady) {
      const socket = sockets.connect(target, onReady)
      dialedByB.push(socket)
      return socket
    },
  }
  const a = await bench.start(one, {}, { clock: clockOfA, sockets: holding })
  const b = await bench.start(two, {}, { clock: clockOfB, sockets: recording })
  a.transport.setPeers([member(two, b.address)])
  b.transport.setPeers([member(one, a.address)])
  await until(() => b.transport.peerVersion(one) !== null && held.length === 2, "the second member's links")
  const ownCount = dialedByB.length
  // Each lane dials again as soon as it has a requested connection. The snapshot lane begins only after the control lane.
  for (const dials of [5, 6]) {
    clockOfA.advance(200)
    await until(() => held.length === dials, 'the requested connections')
  }
  const requested = dialedByB.slice(ownCount)
  expect(requested).toHaveLength(LANES.length)
  for (const socket of requested) socket.pause()

  /** Completes the first member's own dials, and waits until every lane sends on such a connection. */
  async function finishDials(): Promise<void> {
    for (const onReady of held.splice(0)) onReady()
    for (const [at, lane] of LANES.entries()) {
      await until(() => {
        a.transport.send(two, lane, Uint8Array.of(0, at))
        return b.received.some(({ message }) => message[0] === 0 && message[1] === at)
      }, `a message on the dialed connection of the ${lane} lane`)
    }
  }
  return { a, b, clockOfA, clockOfB, requested, finishDials }
}

describe('a dialed connection that replaces a requested one', () => {
  it.each<[Lane, string, PeerSockets]>([
    ...LANES.map((lane): [Lane, string, PeerSockets] => [lane, 'no security', PLAIN_SOCKETS]),
    ['snapshot', 'a secret', pskPeerSockets('s'.repeat(32))],
    ['snapshot', 'certificates', socketsAs('server')],
  ])('lets the earlier messages of the %s lane arrive, with %s', async (lane, _name, sockets) => {
    const { a, b, requested, finishDials } = await onRequestedConnections(sockets)
    for (const message of MESSAGES) a.transport.send(two, lane, message)
    await finishDials()
    for (const socket of requested) socket.resume()
    await until(() => requested.every((socket) => socket.closed), 'the end of the requested connections')
    expect(firstBytes(b).filter((byte) => byte > 0)).toEqual([1, 2, 3])
    expect({ dropped: a.transport.statistics.dropped, failures: failures(a) }).toEqual({ dropped: 0, failures: [] })
    expect([a.states, b.states]).toEqual([['2 up'], ['1 up']])
  })

  it('carries the responses, although the requested one is still open', async () => {
    const { a, b, requested, finishDials } = await onRequestedConnections()
    a.transport.send(two, 'control', Uint8Array.of(1))
    b.transport.send(one, 'control', Uint8Array.of(1))
    for (const socket of requested) socket.resume()
    await until(() => a.received.length === 1 && b.received.length === 1, 'the first messages')
    for (const socket of requested) socket.pause()
    // An unread message keeps each requested connection open.
    for (const lane of LANES) a.transport.send(two, lane, Uint8Array.of(1))
    await finishDials()
    const written = () => requested.map(({ bytesWritten }) => bytesWritten)
    const before = written()
    b.transport.send(one, 'control', Uint8Array.of(2), undefined, true)
    await until(() => a.received.length === 2, 'the response')
    expect(written()).toEqual(before)
  })

  it('is kept when both sides give up on a requested one that has gone silent', async () => {
    const { a, b, clockOfA, clockOfB, requested, finishDials } = await onRequestedConnections()
    for (const lane of LANES) a.transport.send(two, lane, Uint8Array.of(1))
    await finishDials()
    // What remains are the timers of the requested connections, one for each lane on each side.
    await until(() => clockOfA.pending === LANES.length && clockOfB.pending === LANES.length, 'the pongs')
    for (const clock of [clockOfA, clockOfB]) clock.advance(DEFAULT_LIMITS.livenessTimeoutMs)
    expect([clockOfA.pending, clockOfB.pending]).toEqual([0, 0])
    expect(requested.map(({ destroyed }) => destroyed)).toEqual([true, true, true])
    a.transport.send(two, 'snapshot', Uint8Array.of(4))
    await until(() => firstBytes(b).includes(4), 'a later message')
    expect({ failures: failures(a), states: a.states }).toEqual({ failures: [], states: ['2 up'] })
  })
})

describe('a name with two IP addresses', () => {
  const [DEAD, LIVE] = ['192.0.2.1', '127.0.0.1']
  /** Nothing is sent to the dead address: its dial goes to a closed port on this machine. */
  const sockets: PeerSockets = {
    ...PLAIN_SOCKETS,
    connect: (target, onReady) => PLAIN_SOCKETS.connect(target.host === DEAD ? { ...target, host: LIVE, port: 1 } : target, onReady),
  }

  async function sendingTo(addresses: readonly string[], port: number): Promise<Node> {
    const resolver = new Resolver(new ManualClock(), (_name, answer) => answer({ addresses }))
    const a = await bench.start(one, {}, { sockets, resolver })
    a.transport.setPeers([member(two, `peer.test:${port}`)])
    a.transport.send(two, 'snapshot', Uint8Array.of(1))
    return a
  }

  it('gets a queued message if only the second one accepts', async () => {
    const b = await bench.start(two)
    b.transport.setPeers([member(one, '127.0.0.1:1')])
    const { port } = parseAddress(b.address)
    const a = await sendingTo([DEAD, LIVE], port)
    await until(() => b.received.length + a.transport.statistics.dropped === 1, 'the message')
    a.transport.setPeers([member(two, `renamed.test:${port}`)])
    a.transport.send(two, 'snapshot', Uint8Array.of(2))
    await until(() => b.received.length + a.transport.statistics.dropped === 2, 'the message after a change of address')
    expect(firstBytes(b)).toEqual([1, 2])
  })

  it('drops the queue once both have failed', async () => {
    const a = await sendingTo([DEAD, LIVE], 1)
    await until(() => a.transport.statistics.dropped === 1, 'the drop')
    expect(failures(a).filter((event) => 'lane' in event && event.lane === 'snapshot')).toHaveLength(2)
  })
})
