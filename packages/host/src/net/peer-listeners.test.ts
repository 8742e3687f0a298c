import type { AddressInfo, Server, Socket } from 'node:net'
import { afterEach, describe, expect, it } from 'vitest'
import { parseAddress } from './address.js'
import { PLAIN_SOCKETS } from './peer-sockets.js'
import { member, one, TestBench, two, until } from './tcp.test-support.js'

const bench = new TestBench()
afterEach(() => bench.dispose())

class Listener {
  server: Server | undefined
  readonly at = { host: '127.0.0.1', port: 0 }
  readonly sockets = { createServer: (accept: (socket: Socket) => void) => (this.server = PLAIN_SOCKETS.createServer(accept)) }
}

describe('additional peer listeners', () => {
  it('an additional listener receives messages and responds to pings, whose round trip is reported', async () => {
    const second = new Listener()
    const trips: [number, boolean][] = []
    const a = await bench.start(one, {}, { onRoundTrip: (peer, ms) => trips.push([peer, Number.isFinite(ms)]) })
    const b = await bench.start(two, {}, { alsoListen: [second] })
    const bound = second.server?.address() as AddressInfo
    b.transport.setPeers([member(one, a.address)])
    a.transport.setPeers([member(two, `127.0.0.1:${bound.port}`)])
    a.transport.send(two, 'control', Uint8Array.of(1))
    await until(() => trips.length > 0, 'a round trip')
    await b.transport.close()
    expect([b.received.length, trips, second.server?.listening]).toEqual([1, [[two, true]], false])
  })

  it('closes all listeners when one cannot listen', async () => {
    const second = new Listener()
    const taken = { at: parseAddress(await bench.listen()), sockets: PLAIN_SOCKETS }
    await expect(bench.start(one, {}, { alsoListen: [second, taken] })).rejects.toMatchObject({ code: 'CONFIG' })
    expect(second.server?.listening).toBe(false)
  })
})
