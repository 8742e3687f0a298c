import { asIndex, asTerm, BalsaError, decodeMessage, encodeMessage, foundingConfiguration } from '@balsa/raft'
import { afterEach, describe, expect, it } from 'vitest'
import { expelledBy } from './tcp-transport.js'
import { member, type Node, one, openSockets, startNode, TestBench, three, two, until } from './tcp.test-support.js'

const bench = new TestBench()

afterEach(() => bench.dispose())

const retries = ({ events }: Node) => events.flatMap((event) => (event.type === 'disconnected' ? [event.retryInMs] : []))

describe('TcpTransport', () => {
  it('coalesces synchronous sends into one write', async () => {
    const a = await bench.start(one)
    const b = await bench.start(two)
    b.transport.setPeers([member(one, a.address)])
    a.transport.setPeers([member(two, b.address)])
    a.transport.send(two, 'append', Uint8Array.of(0))
    await until(() => b.received.length === 1, 'the first message')
    const before = a.transport.statistics
    for (let turn = 0; turn < 100; turn++) a.transport.send(two, 'append', new Uint8Array(100))
    await until(() => b.received.length === 101, 'all messages')
    const after = a.transport.statistics
    expect(after.sent - before.sent).toBe(100)
    expect(after.writes - before.writes).toBe(1)
    expect(b.transport.statistics).toMatchObject({ received: 101, receivedBytes: after.sentBytes })
  })

  it('delivers snapshot chunks intact although it reuses their buffers', async () => {
    const [a, b] = [await bench.start(one), await bench.start(two)]
    b.transport.setPeers([member(one, a.address)])
    a.transport.setPeers([member(two, b.address)])
    const term = asTerm(1)
    const configuration = foundingConfiguration([member(two, b.address)])
    const snapshot = { index: asIndex(1), term, timeMs: 0, configuration, sizeBytes: 12_000_000, checksum: 0 }
    const memory = new Set<ArrayBufferLike>()
    for (let at = 0; at < 60; at++) {
      const data = new Uint8Array(200_000).fill(at)
      const chunk = encodeMessage({ type: 'installSnapshot', from: one, to: two, term, snapshot, offset: 200_000 * at, data, done: false })
      memory.add(chunk.buffer)
      a.transport.send(two, 'snapshot', chunk)
      // Keep several chunks in flight.
      if (at % 4 === 3) await until(() => b.received.length === at + 1, 'the chunks sent so far')
    }
    expect(memory.size).toBeLessThan(30)
    const whole = b.received.filter(({ message }, at) => {
      const chunk = decodeMessage(message)
      return chunk.type === 'installSnapshot' && Buffer.alloc(200_000, at).equals(chunk.data)
    })
    expect(whole).toHaveLength(60)
  })

  it("learns a peer's client address when the peer connects", async () => {
    const a = await bench.start(one)
    const b = await bench.start(two, {}, { clientAddress: () => '127.0.0.1:2379' })
    expect(a.transport.clientAddressOf(two)).toBe('')
    a.transport.setPeers([member(two, b.address)])
    b.transport.setPeers([member(one, a.address)])
    await until(() => a.transport.clientAddressOf(two) !== '', 'the address')
    expect(a.transport.clientAddressOf(two)).toBe('127.0.0.1:2379')
    await until(() => b.states.includes('1 up'), 'the way back')
    expect(b.transport.clientAddressOf(one)).toBe('')
  })

  it('reports a peer as moved until the configuration has its advertised address', async () => {
    const a = await bench.start(one)
    const b = await bench.start(two, {}, { peerAddress: () => '127.0.0.1:2' })
    a.transport.setPeers([member(two, '127.0.0.1:1')])
    expect(a.transport.hasMoved(two)).toBe(false)
    b.transport.setPeers([member(one, a.address)])
    await until(() => a.transport.hasMoved(two), 'the news')
    a.transport.setPeers([member(two, '127.0.0.1:2')])
    expect(a.transport.hasMoved(two)).toBe(false)
  })

  it('reports a peer as moved if dialing its address reaches this member, as after an address swap', async () => {
    const a = await bench.start(one)
    a.transport.setPeers([member(two, a.address)])
    await until(() => a.transport.hasMoved(two), 'the connection to itself')
    a.transport.setPeers([member(two, '127.0.0.1:1')])
    expect(a.transport.hasMoved(two)).toBe(false)
  })

  it('reconnects to a peer that restarts on the same port', async () => {
    const a = await bench.start(one)
    const b = await bench.start(two)
    const port = Number(b.address.split(':')[1])
    a.transport.setPeers([member(two, b.address)])
    b.transport.setPeers([member(one, a.address)])
    await until(() => a.states.includes('2 up') && b.states.includes('1 up'), 'connections')
    await b.transport.close()
    await until(() => a.states.at(-1) === '2 down', 'the loss to be noticed')
    const again = await bench.start(two, {}, { listen: { port } })
    again.transport.setPeers([member(one, a.address)])
    await until(() => {
      a.transport.send(two, 'control', Uint8Array.of(1))
      return again.received.length > 0
    }, 'a message after the restart')
    expect(a.states.at(-1)).toBe('2 up')
  })

  it('ends its backoff as soon as the peer connects', async () => {
    const limits = { minBackoffMs: 3_600_000, maxBackoffMs: 3_600_000 }
    const a = await bench.start(one, limits)
    const b = await bench.start(two, limits)
    const [address, port] = [b.address, Number(b.address.split(':')[1])]
    await b.transport.close()
    a.transport.setPeers([member(two, address)])
    await until(() => retries(a).length === 2, 'both eager lanes to fail')
    const again = await bench.start(two, limits, { listen: { port } })
    again.transport.setPeers([member(one, a.address)])
    a.transport.send(two, 'control', Uint8Array.of(1))
    await until(() => again.received.length === 1, 'a message long before the back-off ends')
  })

  it('dials the snapshot lane only when a snapshot is queued', async () => {
    const a = await bench.start(one)
    const peer = await bench.fakePeer()
    a.transport.setPeers([member(two, peer.address)])
    await until(() => peer.accepted.size === 2, 'the eager lanes')
    expect([...peer.accepted.keys()].sort()).toEqual(['append', 'control'])
    a.transport.send(two, 'snapshot', Uint8Array.of(1))
    await until(() => peer.accepted.has('snapshot'), 'the snapshot lane')
  })

  it('resolves names', async () => {
    const a = await bench.start(one)
    const b = await bench.start(two)
    b.transport.setPeers([member(one, a.address)])
    a.transport.setPeers([member(two, b.address.replace('127.0.0.1', 'localhost'))])
    a.transport.send(two, 'append', Uint8Array.of(1))
    await until(() => b.received.length === 1, 'a message by name')
  })

  it('keeps links to peers that setPeers names again', async () => {
    const a = await bench.start(one)
    const peer = await bench.fakePeer()
    a.transport.setPeers([member(two, peer.address)])
    await until(() => a.states.includes('2 up') && peer.accepted.size === 2, 'connections')
    a.transport.setPeers([member(three, '127.0.0.1:1'), member(two, peer.address)])
    a.transport.send(two, 'append', Uint8Array.of(1))
    await until(() => (peer.accepted.get('append')?.bytesRead ?? 0) > 40, 'a message')
    expect(peer.dials()).toBe(2)
  })

  it('names the port that it cannot listen on', async () => {
    const a = await bench.start(one)
    const port = Number(a.address.split(':')[1])
    await expect(startNode(two, {}, { listen: { port } })).rejects.toMatchObject({
      code: 'CONFIG',
      message: expect.stringContaining(`127.0.0.1:${port}`),
    })
  })

  it('refuses a second start, and a start after close', async () => {
    const a = await bench.start(one)
    const handlers = { onMessage: () => undefined }
    await expect(a.transport.start(handlers)).rejects.toMatchObject({ code: 'INVALID' })
    await a.transport.close()
    expect(a.transport.address).toBeNull()
    await expect(a.transport.start(handlers)).rejects.toMatchObject({ code: 'STOPPED' })
  })
})

describe('close', () => {
  it('close leaves no socket or timer behind, whatever state a link is in', async () => {
    const before = openSockets()
    const a = await bench.start(one, { handshakeTimeoutMs: 3_600_000, refusedBackoffMs: 3_600_000 })
    const silent = await bench.listen()
    const peer = await bench.fakePeer()
    a.transport.setPeers([member(two, peer.address), member(three, silent)])
    await until(() => a.states.includes('2 up') && bench.sockets.length >= 4, 'an open and a silent peer')
    a.transport.send(two, 'append', new Uint8Array(1000))
    a.transport.setPeers([member(two, peer.address), member(three, 'no address')])
    await a.transport.close()
    expect(a.clock.pending).toBe(0)
    await bench.dispose()
    await until(() => openSockets() <= before, 'sockets to close')
  })
})

describe('expelledBy', () => {
  it('stops a member only for a permanent refusal by a peer', () => {
    const code = (refusal: 'MEMBER_REMOVED' | 'DISK_REPLACED' | 'UNAVAILABLE', by: 'us' | 'peer') =>
      expelledBy({ type: 'refused', by, direction: 'outgoing', peer: two, remote: 'h:1', error: new BalsaError(refusal, 'refused') })?.code
    expect([code('MEMBER_REMOVED', 'peer'), code('DISK_REPLACED', 'peer')]).toEqual(['REMOVED', 'DISK_REPLACED'])
    expect([code('UNAVAILABLE', 'peer'), code('MEMBER_REMOVED', 'us'), code('DISK_REPLACED', 'us')]).toEqual([
      undefined,
      undefined,
      undefined,
    ])
  })
})
