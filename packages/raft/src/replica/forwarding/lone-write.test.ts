import { expect, it, onTestFinished, vi } from 'vitest'
import { asMemberId } from '../../base/types.js'
import type { Transport } from '../../ports/transport.js'
import { TestReplicas } from '../replicas.test-support.js'

it('gives a lone forwarded write its result before it responds to the heartbeat that committed it', async () => {
  const cluster = await TestReplicas.open(3, { forwarding: true })
  const leader = await cluster.leader()
  const { replica } = cluster.member(leader.id === 1 ? 2 : 1)
  const command = new TextEncoder().encode('word')
  await cluster.run(replica.propose(command))
  await cluster.clock.advanceAsync(20)
  const seen: string[] = []
  const prototype = Object.getPrototypeOf(cluster.network.transport(asMemberId(9))) as Transport
  const send = Reflect.get(prototype, 'send')
  const spy = vi.spyOn(prototype, 'send').mockImplementation(function (this: Transport, ...args) {
    if (args[4] === true) seen.push('heartbeat response')
    send.apply(this, args)
  })
  onTestFinished(() => spy.mockRestore())
  await cluster.run(replica.propose(command).then(() => seen.push('result')))
  await cluster.clock.advanceAsync(1)
  expect(seen.slice(0, 2)).toEqual(['result', 'heartbeat response'])
})
