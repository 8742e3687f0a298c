import { encodePutResponse } from '@balsa/proto/etcdserverpb'
import { describe, expect, it } from 'vitest'
import { HEADER, ScriptedEtcd } from './etcd/scripted-etcd.test-support.js'
import { ScriptedCluster } from './scripted-cluster.test-support.js'
import { WaitClock } from './wait-clock.js'

const SHORT = { deadlineMs: 200 }

/** Counts consecutive failed calls, up to 30. */
async function failures(call: () => Promise<unknown>): Promise<number> {
  let count = 0
  while (count < 30 && (await Promise.allSettled([call()]))[0].status === 'rejected') count++
  return count
}

it('counts overlapping waits once, ignores idle time, and starts again after a response', () => {
  const waits = new WaitClock<string>()
  waits.add('a', 0, 300)
  expect(waits.add('a', 0, 300), 'an overlapping wait').toBe(300)
  expect(waits.add('a', 9000, 9100), 'a wait after idle time').toBe(400)
  expect(waits.add('b', 9000, 9100), 'another key').toBe(100)
  waits.reset('a', 9200)
  expect(waits.add('a', 9100, 9400), 'a wait that began before the response').toBe(200)
})

describe('a client whose deadlines are shorter than its attempt timeout', () => {
  it.each([true, false])('fails over from a silent member despite short deadlines (already connected: %s)', async (wasConnected) => {
    const cluster = new ScriptedCluster()
    const client = cluster.client()
    if (wasConnected) await cluster.settle(client.get('k'))
    cluster.member('a:1').isSilent = true
    cluster.leader = 'b:1'
    expect(await failures(() => cluster.settle(client.get('k', SHORT)))).toBeLessThanOrEqual(4)
  })

  it('replaces a silent connection to its only member', async () => {
    const cluster = new ScriptedCluster(['a:1'])
    const client = cluster.client()
    await cluster.settle(client.put('k', 'v'))
    const member = cluster.member('a:1')
    member.script = () => (member.connectionsSeen === 1 ? 'ignore' : 'serve')
    expect(await failures(() => cluster.settle(client.put('k', 'v', SHORT)))).toBeLessThanOrEqual(10)
  })

  it('fails over from a silent etcd server', async () => {
    const etcd = new ScriptedEtcd()
    etcd.react = (stream) => (stream.endpoint === 'a:1' ? undefined : stream.answer(encodePutResponse({ header: HEADER(2) })))
    const store = etcd.store()
    expect(await failures(() => etcd.clock.settled(store.put('k', 'v', SHORT)))).toBeLessThanOrEqual(5)
  })
})
