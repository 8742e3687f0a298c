import { describe, expect, test } from 'vitest'
import type { Client } from '../client.js'
import { ScriptedCluster } from '../scripted-cluster.test-support.js'

const MISMATCH = 'CLUSTER_MISMATCH refused'
const next = (events: AsyncIterable<unknown>): Promise<unknown> => events[Symbol.asyncIterator]().next()
const aborted = (signal: AbortSignal): Promise<never> =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason as Error)))

async function started(): Promise<{ cluster: ScriptedCluster; client: Client }> {
  const cluster = new ScriptedCluster()
  const client = cluster.client()
  await cluster.settle(client.put('x', '1'))
  return { cluster, client }
}

describe('a re-created cluster', () => {
  const waits: Record<string, (client: Client) => Promise<unknown>> = {
    watch: (client) => next(client.watch('k')),
    lease: async (client) => aborted((await client.lease(3_600_000)).signal),
    'held lock': async (client) => aborted((await client.lock('l')).signal),
    'awaited lock': (client) => client.lock('l').then(() => client.lock('l')),
    lead: (client) => client.lead('e', ({ signal }) => aborted(signal)),
    observe: async (client) => {
      for await (const leader of client.election('e').observe()) expect(leader).toBeNull()
    },
  }

  test.each(Object.entries(waits))('fails a pending %s with CLUSTER_MISMATCH within seconds', async (_wait, wait) => {
    const { cluster, client } = await started()
    const waiting = wait(client)
    await cluster.settle(new Promise<void>((resolve) => void cluster.clock.setTimer(500, resolve)))
    cluster.recreate(2)
    expect(await cluster.outcome(waiting)).toBe(MISMATCH)
    expect(cluster.clock.now()).toBeLessThan(7000)
    await expect(client.get('x')).rejects.toMatchObject({ code: 'CLUSTER_MISMATCH' })
    await cluster.settle(client.close())
  })

  test('sends no write to a re-created cluster, even if its revision is higher', async () => {
    const { cluster, client } = await started()
    cluster.recreate(2)
    const other = cluster.client()
    for (const key of ['y', 'z']) await cluster.settle(other.put(key, 'b'))
    expect(await cluster.outcome(client.put('owner', 'a'))).toBe(MISMATCH)
    expect(cluster.value('owner')).toBeNull()
  })

  test('reports OUTCOME_UNKNOWN for a write that the cluster received before its re-creation', async () => {
    const { cluster, client } = await started()
    cluster.script((request) => (request.type === 'write' ? 'executeMutely' : 'serve'))
    const put = client.put('k', 'v')
    await cluster.clock.advanceAsync(50)
    cluster.recreate(2)
    expect(await cluster.outcome(put)).toBe('OUTCOME_UNKNOWN unknown')
  })
})

test('sends no request to an endpoint of another cluster and keeps running, even while its own cluster has no leader', async () => {
  const { cluster, client } = await started()
  cluster.member('b:1').epochId = 9
  cluster.leader = null
  const put = client.put('k', 'v', { deadlineMs: Infinity })
  await cluster.clock.advanceAsync(20_000)
  cluster.leader = 'c:1'
  await cluster.settle(put)
  expect(cluster.member('b:1').connectionsSeen).toBeGreaterThan(0)
  expect(cluster.member('b:1').requests).toEqual([])
})
