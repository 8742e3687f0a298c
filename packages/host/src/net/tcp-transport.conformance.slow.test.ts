import { asMemberId } from '@balsa/raft'
import { type TransportFixture, transportConformance } from '@balsa/raft/conformance'
import { describe, it } from 'vitest'
import { type PeerSockets, PLAIN_SOCKETS } from './peer-sockets.js'
import { type Node, openSockets, startNode, until } from './tcp.test-support.js'
import { socketsAs } from '../tls/tls.test-support.js'

const fixtureWith = (sockets: PeerSockets) => async (): Promise<TransportFixture> => {
  const maxQueuedBytes = 256 * 1024
  const before = openSockets()
  const nodes: Node[] = []
  // A port that was just closed, so that connections to it are refused.
  const closed = await startNode(asMemberId(9))
  await closed.transport.close()
  return {
    maxQueuedBytes,
    deadAddress: closed.address,
    start: async (id, handlers) => {
      const node = await startNode(id, { maxQueuedBytes }, { sockets }, handlers)
      nodes.push(node)
      return node
    },
    until,
    leftRunning: () => openSockets() - before + nodes.reduce((sum, { clock }) => sum + clock.pending, 0),
    dispose: async () => {
      await Promise.all(nodes.map(({ transport }) => transport.close()))
      // A destroyed socket is counted until its handle has closed, and must not be part of the next fixture's `before`.
      await until(() => openSockets() <= before, 'sockets to close')
    },
  }
}

describe.each([
  ['without TLS', PLAIN_SOCKETS],
  ['over TLS', socketsAs('server')],
])('TcpTransport conforms to Transport %s', (_how, sockets) => {
  for (const { name, run } of transportConformance(fixtureWith(sockets))) it(name, run)
})
