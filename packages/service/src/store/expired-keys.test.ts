import type { Client } from '@balsa/client'
import { keyFromString, PLAIN_RANGE } from '@balsa/kv'
import { BalsaError, ManualClock } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { ServiceCluster } from '../service-cluster.test-support.js'
import { ExpiredKeys } from './expired-keys.js'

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
    ['a descending count', async (client) => (await client.range({ prefix: 'b/' }, { limit: 1, order: 'descending' })).count, 2],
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

describe('in an endless range', () => {
  /** Each page takes a millisecond to read, and every write is refused. */
  function deleteIn(keys: 'live' | 'expired', untilMs: number, refusal: 'OVERLOADED' | 'DISK_FULL' = 'OVERLOADED') {
    const clock = new ManualClock()
    const page = { answer: { answer: { result: { entries: Array(128).fill({ key: 'k', lease: 1n }), more: true } } } }
    const store = {
      readWithAge: () => new Promise<never>((resolve) => clock.setTimer(1, () => resolve(page as never))),
      execute: () => Promise.reject(new BalsaError(refusal, 'refused')),
    }
    const machine = { isOverdue: (lease?: bigint) => lease === undefined || keys === 'expired' }
    return clock.settled(new ExpiredKeys(store, machine, clock).deleteFor(scan, untilMs))
  }

  it('the search through live keys ends by itself, or at the deadline', async () => {
    await expect(deleteIn('live', 100)).resolves.toBeUndefined()
    await expect(deleteIn('live', 10)).rejects.toMatchObject({ code: 'DEADLINE' })
  })

  it('a read goes ahead on a full disk, but not under overload', async () => {
    await expect(deleteIn('expired', 100, 'DISK_FULL')).resolves.toBeUndefined()
    await expect(deleteIn('expired', 100)).rejects.toMatchObject({ code: 'OVERLOADED' })
  })
})
