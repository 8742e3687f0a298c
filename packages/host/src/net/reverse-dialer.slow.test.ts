/** Tests pairs of members in which only the first can dial the second. */
import { LANES } from '@balsa/raft/internal'
import { pickPort } from 'test-ports'
import { afterEach, describe, expect, it } from 'vitest'
import { socketsAs } from '../tls/tls.test-support.js'
import { pskPeerSockets } from './peer-psk.js'
import { type PeerSockets, PLAIN_SOCKETS } from './peer-sockets.js'
import { member, type Node, one, openSockets, TestBench, two, until } from './tcp.test-support.js'

const bench = new TestBench()
afterEach(() => bench.dispose())

const REFUSING = '127.0.0.1:1'
/** No timeout ends a dial that hangs, so only a dial request can open the link. */
const PATIENT = { handshakeTimeoutMs: 3_600_000 }

interface Pair {
  /** The address of the first member, which leads nowhere. */
  readonly stale?: string
  readonly sockets?: PeerSockets
}

async function pair({ stale = REFUSING, sockets = PLAIN_SOCKETS }: Pair = {}) {
  const a = await bench.start(one, PATIENT, { sockets, peerAddress: () => stale })
  const b = await bench.start(two, PATIENT, { sockets })
  for (const node of [b, a]) node.transport.setPeers([member(one, stale), member(two, b.address)])
  return { a, b }
}

async function deliversInEveryLane(from: Node, to: Node, id: typeof one): Promise<void> {
  for (const [at, lane] of LANES.entries()) {
    await until(() => {
      from.transport.send(id, lane, Uint8Array.of(at))
      return to.received.some(({ message }) => message[0] === at)
    }, `a message in the ${lane} lane`)
  }
}

const failures = ({ events }: Node) => events.filter(({ type }) => type === 'disconnected')

describe('a member that cannot dial its peer', () => {
  it.each([
    ['is refused', async (): Promise<Pair> => ({})],
    ['hangs', async (): Promise<Pair> => ({ stale: await bench.listen() })],
    ['reaches another member', async (): Promise<Pair> => ({ stale: (await bench.start(3 as typeof one)).address })],
    ['is refused, with a secret', async (): Promise<Pair> => ({ sockets: pskPeerSockets('s'.repeat(32)) })],
    ['is refused, with certificates', async (): Promise<Pair> => ({ sockets: socketsAs('server') })],
  ])('sends and receives in every lane if its dial %s', async (_name, settings) => {
    const { a, b } = await pair(await settings())
    await deliversInEveryLane(b, a, one)
    await deliversInEveryLane(a, b, two)
    expect(b.transport.peerVersion(one)).toBe(a.transport.peerVersion(two))
    expect(a.events.filter(({ type }) => type !== 'disconnected')).toEqual([])
  })

  it('connects the snapshot lane before it has a message, which a failed dial would drop', async () => {
    const { b } = await pair()
    const lanes = () => new Set(b.events.flatMap((event) => (event.type === 'disconnected' ? [event.lane] : [])))
    await until(() => lanes().has('snapshot'), 'a dial')
    expect(lanes()).toEqual(new Set(LANES))
  })

  it('exchanges heartbeats and responses in both roles', async () => {
    const { a, b } = await pair()
    await until(() => b.transport.peerVersion(one) !== null && a.transport.peerVersion(two) !== null, 'the links')
    for (let round = 1; round <= 5; round++) {
      for (const isResponse of [false, true]) {
        const count = a.received.length + 1
        a.transport.send(two, 'control', Uint8Array.of(round), undefined, isResponse)
        b.transport.send(one, 'control', Uint8Array.of(round), undefined, isResponse)
        await until(() => a.received.length === count && b.received.length === count, `round ${round}`)
      }
    }
    expect([...a.events, ...b.events].filter(({ type }) => type === 'malformed')).toEqual([])
  })

  it('gets a new connection after its peer has dropped the first', async () => {
    const { a, b } = await pair()
    await until(() => b.transport.peerVersion(one) !== null, 'the link')
    a.transport.setPeers([])
    await until(() => b.transport.peerVersion(one) === null, 'the end of the link')
    a.transport.setPeers([member(two, b.address)])
    await deliversInEveryLane(b, a, one)
  })

  it('moves every lane to a process that responds at the address, although that process never dials', async () => {
    const port = await pickPort()
    const { a: copy, b } = await pair({ stale: `127.0.0.1:${port}` })
    await deliversInEveryLane(b, copy, one)
    const original = await bench.start(one, {}, { listen: { port }, mayDial: () => false })
    original.transport.setPeers([member(two, b.address)])
    await deliversInEveryLane(b, original, one)
    expect(b.states).toEqual(['1 up'])
  })

  it('keeps the connections that it has asked for while its dials fail', async () => {
    const { a, b } = await pair()
    await deliversInEveryLane(b, a, one)
    const [{ dropped }, before] = [b.transport.statistics, failures(b).length]
    await until(() => {
      for (const lane of LANES) b.transport.send(one, lane, Uint8Array.of(9))
      return failures(b).length >= before + 6
    }, 'more dials')
    expect(b.transport.statistics.dropped).toBe(dropped)
  })

  it("refuses a connection that is opened with another host's certificate", async () => {
    let isTrusted = true
    const sockets = { ...PLAIN_SOCKETS, isFor: () => isTrusted }
    const a = await bench.start(one, {}, { peerAddress: () => REFUSING })
    const b = await bench.start(two, {}, { sockets })
    for (const node of [b, a]) node.transport.setPeers([member(one, REFUSING), member(two, b.address)])
    await until(() => b.transport.peerVersion(one) !== null, 'the link')
    isTrusted = false
    await until(() => {
      b.transport.send(one, 'snapshot', Uint8Array.of(1))
      return b.events.some((event) => event.type === 'refused' && event.error.code === 'IDENTITY_MISMATCH')
    }, 'the refusal')
    expect(a.received).toEqual([])
  })

  it('leaves no socket or timer behind', async () => {
    const before = openSockets()
    const { a, b } = await pair()
    await deliversInEveryLane(b, a, one)
    await bench.dispose()
    expect([a.clock.pending, b.clock.pending]).toEqual([0, 0])
    await until(() => openSockets() <= before, 'sockets to close')
  })
})
