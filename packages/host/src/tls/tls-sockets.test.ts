/** Tests mutual TLS between members, over real sockets. */
import { once } from 'node:events'
import { connect } from 'node:tls'
import { beforeEach, describe, expect, it } from 'vitest'
import { member, type Node, one, openSockets, RawClient, TestBench, two, until } from '../net/tcp.test-support.js'
import { pem, socketsAs } from './tls.test-support.js'
import { tlsPeerSockets } from './tls-sockets.js'

const bench = new TestBench()

// A destroyed socket is counted until its handle has closed. Wait for that, so that the next test starts with a stable count.
beforeEach(() => {
  const before = openSockets()
  return async () => {
    await bench.dispose()
    await until(() => openSockets() <= before, "the test's sockets to close")
  }
})

const refusals = ({ events }: Node) => events.flatMap((event) => (event.type === 'refused' ? [event.error.message] : []))
const reasons = ({ events }: Node) =>
  events.flatMap((event) => (event.type === 'rejected' || event.type === 'disconnected' ? [event.reason] : []))

/** Starts two members. The first one's configuration has `host` as the second one's address. */
async function pair(a: Parameters<TestBench['start']>[2], b: Parameters<TestBench['start']>[2], host = '127.0.0.1') {
  const limits = { minBackoffMs: 1, maxBackoffMs: 10, refusedBackoffMs: 10 }
  const [first, second] = [await bench.start(one, limits, a), await bench.start(two, limits, b)]
  const port = (node: Node): string => node.address.split(':')[1] ?? ''
  first.transport.setPeers([member(two, `${host}:${port(second)}`)])
  second.transport.setPeers([member(one, first.address)])
  for (const [from, to] of [
    [first, two],
    [second, one],
  ] as const)
    from.transport.send(to, 'append', Uint8Array.of(7))
  return [first, second] as const
}

describe('members with certificates from one CA', () => {
  it('members with certificates from one CA exchange messages', async () => {
    const [a, b] = await pair({ sockets: socketsAs('server') }, { sockets: socketsAs('client') })
    await until(() => a.states.includes('2 up') && b.states.includes('1 up'), 'connections')
    b.transport.send(one, 'append', Uint8Array.of(8))
    await until(() => a.received.length > 0, 'a message')
    expect(a.received[0]?.from).toBe(two)
  })

  it('refuses a member whose certificate is for another host', async () => {
    const [a, b] = await pair({ sockets: socketsAs('server') }, { sockets: socketsAs('elsewhere') })
    await until(() => refusals(a).length > 0 && refusals(b).length > 0, 'a refusal on both sides')
    expect(refusals(a)[0]).toMatch(
      /this node has member 0+2 at 127\.0\.0\.1:\d+, the other side said member 0+2, with a certificate for another host/,
    )
    expect(a.received).toEqual([])
    // The certificate is refused on outgoing connections too.
    await until(() => reasons(a).some((reason) => /altnames/.test(reason)), 'the dialer to see the refusal')
    expect(a.states).toEqual([])
  })

  it('picks up new certificates without a restart', async () => {
    const listeners: (() => void)[] = []
    const as = (name: string) => ({ ca: pem('ca.pem'), cert: pem(`${name}.pem`), key: pem(`${name}.key`) })
    const source = { current: as('elsewhere'), onChange: (listener: () => void) => listeners.push(listener) }
    const [a, b] = await pair({ sockets: socketsAs('server') }, { sockets: tlsPeerSockets(source) })
    await until(() => reasons(a).some((reason) => /altnames/.test(reason)), 'the wrong certificate to be reported')
    source.current = as('client')
    for (const listener of listeners) listener()
    await until(() => {
      b.transport.send(one, 'append', Uint8Array.of(9))
      return a.received.length > 0
    }, 'the new certificate to be loaded')
  })
})

describe('a member with TLS', () => {
  it.each([
    ['with a self-signed certificate', { sockets: socketsAs('stranger', 'ca') }, /^TLS: .*SELF_SIGNED/],
    ['whose certificate is for servers only', { sockets: socketsAs('server-only') }, /^TLS: .*INVALID_PURPOSE/],
    ['without TLS', {}, /^TLS: /],
  ])('refuses a peer %s', async (_what, other, reason) => {
    const [a] = await pair({ sockets: socketsAs('server') }, other)
    await until(() => reasons(a).some((text) => reason.test(text)), `the reason ${reason}, not ${reasons(a).join('; ')}`)
    expect(a.states).toEqual([])
    expect(a.received).toEqual([])
    // The event must have the remote address, so that the operator can find the peer.
    const remotes = a.events.flatMap((event) => (event.type === 'rejected' ? [event.remote] : []))
    expect(remotes[0]).toMatch(/^127\.0\.0\.1:\d+$/)
  })

  it('does not resume sessions, because the certificate may have expired since', async () => {
    const before = openSockets()
    const a = await bench.start(one, {}, { sockets: socketsAs('server') })
    const port = Number(a.address.split(':')[1])
    const options = { host: '127.0.0.1', port, ca: pem('ca.pem'), cert: pem('client.pem'), key: pem('client.key') }
    const first = connect(options).resume()
    const [session] = await once(first, 'session')
    const second = connect({ ...options, session })
    await once(second, 'secureConnect')
    expect(second.isSessionReused()).toBe(false)
    for (const socket of [first, second]) socket.destroy()
    await a.transport.close()
    await until(() => openSockets() <= before, 'all sockets to be gone')
  })

  it('refuses connections above its limit before their handshake, and leaves no socket behind', async () => {
    const before = openSockets()
    const a = await bench.start(one, { maxConnections: 1 }, { sockets: socketsAs('server') })
    const [first, second] = [new RawClient(a.address), new RawClient(a.address)]
    await until(() => first.closed || second.closed, 'one of them to be closed')
    expect(reasons(a)).toEqual(['too many connections'])
    await a.transport.close()
    await until(() => first.closed && second.closed, 'the other one')
    await until(() => openSockets() === before, 'all sockets to be gone')
  })
})

it('refuses to renegotiate, so that a checked certificate cannot be replaced', async () => {
  const { address } = await bench.start(one, {}, { sockets: socketsAs('server') })
  const credentials = { ca: pem('ca.pem'), cert: pem('client.pem'), key: pem('client.key') }
  const socket = connect({ host: '127.0.0.1', port: Number(address.split(':')[1]), maxVersion: 'TLSv1.2', ...credentials }).resume()
  bench.sockets.push(socket)
  await once(socket, 'secureConnect')
  const outcome = await new Promise((resolve) => socket.on('error', resolve).renegotiate({}, resolve))
  expect(String(outcome)).toContain('no renegotiation')
})
