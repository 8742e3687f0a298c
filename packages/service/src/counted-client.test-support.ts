import { Client } from '@balsa/client'
import { crc32 } from '@balsa/raft'
import type { Dialer } from '@balsa/raft/internal'
import type { ServiceCluster, TestMember } from './service-cluster.test-support.js'

/** Creates a client that knows all members and contacts `first` first. `sent.bytes` counts the bytes that it sends. */
export function countedClient({ clock, random, streams, members }: ServiceCluster, first: TestMember) {
  const sent = { bytes: 0 }
  const dialer: Dialer = {
    dial(endpoint, handlers) {
      const connection = streams.dialer().dial(endpoint, handlers)
      const write = (bytes: Uint8Array): void => {
        sent.bytes += bytes.length
        connection.write(bytes)
      }
      return { write, bufferedBytes: 0, close: () => connection.close() }
    },
  }
  const endpoints = [first, ...members].map(({ replica }) => `client:${replica.id}`)
  return { client: Client.open({ endpoints, dialer, clock, random, crc32 }), sent }
}
