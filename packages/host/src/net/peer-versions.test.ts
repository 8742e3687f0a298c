import { afterEach, describe, expect, it } from 'vitest'
import { member, one, TestBench, two, until } from './tcp.test-support.js'

const bench = new TestBench()
afterEach(() => bench.dispose())

/** The first member supports versions 8 and 9. */
async function pair(maxOfSecond: number) {
  const [a, b] = [await bench.start(one), await bench.start(two)]
  a.transport.setVersions({ min: 8, max: 9 })
  b.transport.setVersions({ min: 8, max: maxOfSecond })
  for (const node of [a, b]) node.transport.setPeers([member(one, a.address), member(two, b.address)])
  return { a, b }
}

describe('versions on the peer link', () => {
  it("knows a peer's cluster version only while the peer is connected", async () => {
    const { a, b } = await pair(8)
    expect(a.transport.peerVersion(two)).toBeNull()
    await until(() => a.transport.peerVersion(two) === 8, 'the announcement')
    await b.transport.close()
    await until(() => a.transport.peerVersion(two) === null, 'the announcement to lapse')
  })

  it('drops messages that are too new for the peer, even those queued before the handshake', async () => {
    const { a, b } = await pair(8)
    a.transport.send(two, 'control', Uint8Array.of(1), 9)
    await until(() => a.transport.peerVersion(two) === 8 && b.transport.peerVersion(one) === 9, 'the announcements')
    a.transport.send(two, 'control', Uint8Array.of(2), 9)
    a.transport.send(two, 'control', Uint8Array.of(3))
    await until(() => b.received.length > 0, 'a message')
    expect(b.received.map(({ message }) => message[0])).toEqual([3])
  })

  it('disconnects an older peer when the minimum version rises, and tells it why', async () => {
    const { a, b } = await pair(8)
    await until(() => a.transport.peerVersion(two) === 8 && b.transport.peerVersion(one) === 9, 'the announcements')
    a.transport.setVersions({ min: 9, max: 9 })
    expect(a.transport.peerVersion(two)).toBeNull()
    const refusal = () => b.events.find((event) => event.type === 'refused' && event.by === 'peer')
    await until(() => refusal() !== undefined, 'the refusal')
    expect(refusal()).toMatchObject({ error: { code: 'VERSION_MISMATCH', message: expect.stringContaining('upgrade the older member') } })
  })
})
