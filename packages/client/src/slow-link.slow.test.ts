/** Tests requests and responses that take seconds to transfer. Retries must not compete with them for bandwidth. */
import { encodeRangeResponse } from '@balsa/proto/etcdserverpb'
import { describe, expect, it } from 'vitest'
import { HEADER, ScriptedEtcd } from './etcd/scripted-etcd.test-support.js'
import { encodeResponse, ScriptedCluster } from './scripted-cluster.test-support.js'

const CHUNKS = 10
const CHUNK_MS = 400
const value = new Uint8Array(100_000).fill(1)
const record = { createRevision: 2, modRevision: 2, version: 1, lease: 0n, value }

/** Returns a client with an open session. `before` is the number of requests so far. */
async function inUse() {
  const cluster = new ScriptedCluster(['a:1'])
  const client = cluster.client()
  await cluster.settle(client.put('k', ''))
  const member = cluster.member('a:1')
  return { cluster, client, member, before: member.requests.length }
}

describe('on a slow link, the client', () => {
  it('waits for a partly received response without retrying', async () => {
    const cluster = new ScriptedCluster(['a:1'])
    const member = cluster.member('a:1')
    member.script = (request) => {
      const id = 'id' in request ? request.id : 0
      const [connection] = member.connections
      const answer = encodeResponse({ type: 'value', id, revision: 2, ageMs: 0, record })
      const length = answer.length / CHUNKS
      for (let at = 1; at < CHUNKS; at++)
        cluster.clock.setTimer(at * CHUNK_MS, () => connection?.write(answer.slice(Math.floor(at * length), Math.floor((at + 1) * length))))
      return { send: answer.slice(0, Math.floor(length)) }
    }
    const client = cluster.client()
    expect((await cluster.settle(client.get('k')))?.value.length).toBe(value.length)
    expect([member.requests.length, member.connectionsSeen]).toEqual([1, 1])
  })

  it('reconnects when a corrupt length makes later responses look like part of one frame', async () => {
    const { cluster, client, member, before } = await inUse()
    const usual = member.script
    member.script = (request) => {
      if (member.requests.length > before + 1) return usual(request)
      const header = new Uint8Array(8)
      new DataView(header.buffer).setUint32(0, 1_000_000, true)
      return { send: header }
    }
    await cluster.settle(client.put('k', 'v', { deadlineMs: 30_000 }))
    expect(member.connectionsSeen).toBe(2)
  })

  it('does not retry a large command that is still being sent, even with other requests pending', async () => {
    const { cluster, client, member, before } = await inUse()
    member.script = () => ({ answerAfterMs: 2500 })
    const put = client.put('k', new Uint8Array(1_400_000))
    const got = client.get('other')
    await cluster.settle(Promise.all([put, got]))
    expect(member.requests.slice(before).filter(({ type }) => type === 'write').length).toBe(1)
    expect(member.connectionsSeen).toBe(1)
  })

  it('sends each of many large commands only once on a slow link', async () => {
    const { cluster, client, member, before } = await inUse()
    member.script = () => ({ answerAfterMs: (member.requests.length - before) * 190 })
    await cluster.settle(Promise.all(Array.from({ length: 10 }, (_, at) => client.put(`${at}`, value))))
    expect([member.requests.slice(before).filter(({ type }) => type === 'write').length, member.connectionsSeen]).toEqual([10, 1])
  })

  it('waits for a partly received etcd response without retrying', async () => {
    const etcd = new ScriptedEtcd()
    etcd.react = (stream) =>
      stream.answerSlowly(encodeRangeResponse({ header: HEADER(2), kvs: [{ key: value.slice(0, 1), ...record }] }), CHUNKS, CHUNK_MS)
    expect((await etcd.settle(etcd.store().get('k')))?.value.length).toBe(value.length)
    expect(etcd.log).toEqual(['a:1 Range'])
  })
})
