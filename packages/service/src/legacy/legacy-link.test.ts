import { crc32 } from '@balsa/raft'
import { expect, it } from 'vitest'
import { ServiceCluster } from '../service-cluster.test-support.js'
import { LegacyLink } from './legacy-link.js'

/** Creates a link to a real member. After `stall()`, existing connections stay open but deliver no more requests. */
async function connect() {
  const cluster = await ServiceCluster.start([1, 1, 1])
  const { clock, streams } = cluster
  let stalls = 0
  const listener = streams.listen('member', (connection) => {
    const handlers = cluster.withRole('leader').service.accept(connection)
    const stallsBefore = stalls
    return {
      onOpen: () => handlers.onOpen(),
      onData: (bytes) => (stalls === stallsBefore ? handlers.onData(bytes) : undefined),
      onClose: (reason) => handlers.onClose(reason),
    }
  })
  const authenticator = { memberCredentials: () => ({ user: '', password: '', token: '' }) }
  const link = new LegacyLink({ dialer: streams.dialer(), clock, crc32, clusterId: 7, authenticator })
  const status = (ms: number) => link.request('member', { type: 'status' }, clock.now() + ms)
  return { cluster, listener, status, stall: () => stalls++ }
}

it('replaces a connection that has gone silent', async () => {
  const { cluster, listener, status, stall } = await connect()
  await cluster.run(status(100))
  stall()
  await expect(cluster.run(status(100))).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  await expect(cluster.run(status(100))).resolves.toMatchObject({ type: 'status' })
  expect(listener.connections).toBe(1)
})

it('keeps replaced connections for their pending requests, up to a limit', async () => {
  const { cluster, listener, status, stall } = await connect()
  for (let round = 0; round < 12; round++) {
    await cluster.run(Promise.allSettled([status(20)]))
    stall()
    await cluster.run(Promise.allSettled([Promise.race([status(5000), status(20)])]))
  }
  expect(listener.connections).toBe(9)
})
