import type { Client } from '@balsa/client'
import { keyFromString, PLAIN_RANGE } from '@balsa/kv'
import { describe, expect, it } from 'vitest'
import { ServiceCluster } from '../service-cluster.test-support.js'

/** Returns while the leader is deleting expired keys. Those under `b/` come last, and surround two keys that have not expired. */
async function withBacklog(role: 'leader' | 'follower') {
  const cluster = await ServiceCluster.start([3, 3, 3], [0, 0, 0])
  const client = cluster.clientOf(cluster.withRole('leader'))
  const { machine, service } = cluster.withRole(role)
  const keys = () => machine.query({ type: 'stats' }).keys
  await cluster.run(Promise.all([client.put('b/150+', 'kept'), client.put('b/99+', 'kept', { ttlMs: 60_000 })]))
  const names = Array.from({ length: 1500 }, (_, at) => (at < 1200 ? `a/${at}` : `b/${at - 1200}`))
  await cluster.run(Promise.all(names.map((name) => client.put(name, 'expired', { ttlMs: 1000 }))))
  await cluster.clock.until(() => keys() === 1502)
  await cluster.clock.until(() => keys() < 1300)
  return { cluster, client, service, keys }
}

async function listed(client: Client) {
  const values = []
  for await (const entry of client.entries({ prefix: 'b/' })) values.push(entry.text())
  return values
}

const request = { ...PLAIN_RANGE, key: keyFromString('b/'), rangeEnd: keyFromString('b0') }
const scan = { type: 'scan', request, maxBytes: Infinity } as const

describe('a key that is waiting for its deletion', () => {
  it.each<[string, (client: Client) => Promise<unknown>, unknown]>([
    ['get', (client) => client.get('b/299'), null],
    ['getMany', async (client) => (await client.getMany(['b/298', 'b/99+'])).map((entry) => entry?.text()), [undefined, 'kept']],
    ['a count', async (client) => (await client.range({ prefix: 'b/' }, { countOnly: true })).count, 2],
    ['a page', async (client) => (await client.range({ prefix: 'b/' }, { limit: 1 })).entries[0]?.text(), 'kept'],
    ['entries', listed, ['kept', 'kept']],
  ])('is gone for %s, which does not wait for other keys', async (_, read, expected) => {
    const { cluster, client, keys } = await withBacklog('leader')
    expect(await cluster.run(read(client))).toEqual(expected)
    expect(keys()).toBeGreaterThan(2)
  })

  it('is not returned by a follower, even if the deadline is too short to delete it', async () => {
    const { cluster, service } = await withBacklog('follower')
    const count = async (timeoutMs: number) => {
      const { answer } = await service.store.readWithAge(scan, { consistency: 'linearizable', untilMs: cluster.clock.now() + timeoutMs })
      return (await answer.answer).result?.count
    }
    await expect(cluster.run(count(15))).rejects.toMatchObject({ code: 'DEADLINE', message: expect.stringContaining('expired keys') })
    expect(await cluster.run(count(5000))).toBe(2)
  })
})
