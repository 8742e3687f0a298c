/** Tests a query that takes many attempt timeouts, on an otherwise idle client. */
import { encodeRangeResponse } from '@balsa/proto/etcdserverpb'
import { describe, expect, it } from 'vitest'
import { HEADER, ScriptedEtcd } from './etcd/scripted-etcd.test-support.js'
import { ScriptedCluster } from './scripted-cluster.test-support.js'

const TAKES_MS = 20_000
const LONG_DEADLINE = { deadlineMs: 60_000 }
const ALL = { prefix: '' }

/** Makes the leader report progress on the first request of this type for `worksForMs`. */
function slow(worksForMs: number, type: 'query' | 'get' = 'query') {
  const cluster = new ScriptedCluster()
  const leader = cluster.member('a:1')
  leader.script = (request) => {
    if (request.type !== type) return 'serve'
    leader.script = () => 'serve'
    const [connection] = leader.connections
    for (let atMs = 100; atMs < worksForMs; atMs += 100)
      cluster.clock.setTimer(atMs, () => connection && leader.reply(connection, { type: 'working', id: request.id }))
    return { answerAfterMs: TAKES_MS }
  }
  const queryCounts = () => [...cluster.members.values()].map(({ requests }) => requests.filter((request) => request.type === type).length)
  return { cluster, leader, client: cluster.client(), asked: queryCounts }
}

describe('a slow query', () => {
  it('does not retry a query while the member reports progress', async () => {
    const { cluster, leader, client, asked: queryCounts } = slow(TAKES_MS)
    expect(await cluster.settle(client.range(ALL, LONG_DEADLINE))).toMatchObject({ count: 0 })
    expect([queryCounts(), leader.connectionsSeen]).toEqual([[1, 0, 0], 1])
  })

  it('retries a query soon after the progress reports stop', async () => {
    const { cluster, client, asked: queryCounts } = slow(8000)
    await cluster.settle(client.range(ALL, LONG_DEADLINE))
    expect(queryCounts()[0]).toBe(2)
    expect(cluster.clock.now()).toBeGreaterThan(8000)
    expect(cluster.clock.now()).toBeLessThan(9500)
  })

  it('cancels a query on the member once its caller gives up', async () => {
    const { cluster, leader, client } = slow(1500)
    const ids = (type: 'query' | 'cancel') => leader.requests.flatMap((request) => (request.type === type ? [request.id] : []))
    await expect(cluster.settle(client.range(ALL, { deadlineMs: 1050 }))).rejects.toMatchObject({ code: 'DEADLINE' })
    expect([ids('query').length, ids('cancel')]).toEqual([1, []])
    await cluster.clock.advanceAsync(100)
    expect(ids('cancel')).toEqual(ids('query'))
    await cluster.settle(client.get('k'))
    expect(leader.connectionsSeen).toBe(1)
  })

  it('reconnects if a member reports progress for a request that is not a query', async () => {
    const { cluster, leader, client } = slow(200, 'get')
    await cluster.settle(client.get('k'))
    expect([leader.connectionsSeen, cluster.clock.now() < 500]).toEqual([2, true])
  })
})

describe('a slow query to etcd', () => {
  const ANSWER = encodeRangeResponse({ header: HEADER(2) })

  function slowEtcd(): ScriptedEtcd {
    const etcd = new ScriptedEtcd()
    etcd.react = (stream) => void etcd.clock.setTimer(TAKES_MS, () => stream.answer(ANSWER))
    return etcd
  }

  it('sends a slow query only once to each etcd server', async () => {
    const etcd = slowEtcd()
    await etcd.settle(etcd.store().range(ALL, LONG_DEADLINE))
    expect(etcd.log).toEqual(['a:1 Range', 'b:1 Range'])
    expect(etcd.clock.now()).toBeLessThan(TAKES_MS + 100)
  })

  it('retries a slow query when an etcd server stops responding to pings', async () => {
    const etcd = slowEtcd()
    etcd.react = () => undefined
    const page = etcd.store().range(ALL, LONG_DEADLINE)
    await etcd.clock.advanceAsync(TAKES_MS)
    etcd.mute.add('a:1')
    etcd.react = (stream) => stream.answer(ANSWER)
    await etcd.settle(page)
    expect(etcd.log.at(-1)).toBe('b:1 Range')
  })
})
