import { expect, it } from 'vitest'
import type { AppliedCommand } from '../ports/state-machine.js'
import { TestReplicas } from './replicas.test-support.js'
import { bytesOf, textOf } from './word-list.test-support.js'

async function withAbsentMember(options = {}) {
  const cluster = await TestReplicas.open(3, options)
  const leader = await cluster.leader()
  const absent = cluster.member((leader.id % 3) + 1)
  await cluster.crash(absent)
  const wordsAfterReturn = async () => {
    await cluster.restart(absent)
    return cluster.run(absent.replica.waitFor('caught-up').then(() => absent.replica.read('words')))
  }
  return { cluster, leader, wordsAfterReturn }
}

it.each([
  { call: 'propose', exactlyOnce: false },
  { call: 'propose', exactlyOnce: true },
  { call: 'start', exactlyOnce: false },
] as const)('a caller may reuse its buffer at once (%o)', async ({ call, exactlyOnce }) => {
  const { cluster, leader, wordsAfterReturn } = await withAbsentMember({ exactlyOnce })
  const buffer = new Uint8Array(3)
  for (const word of ['one', 'two']) {
    buffer.set(bytesOf(word))
    const proposed: Promise<unknown> = leader.replica[call](buffer)
    buffer.fill(0)
    await cluster.run(proposed)
  }
  expect(await wordsAfterReturn()).toEqual(['one', 'two'])
})

it('a state machine may change the command that it applies', async () => {
  const { cluster, leader, wordsAfterReturn } = await withAbsentMember()
  const apply = leader.machine.apply.bind(leader.machine)
  leader.machine.apply = (batch: readonly AppliedCommand[]) => {
    const results = apply(batch)
    for (const { command } of batch) command.fill(0)
    return results
  }
  await cluster.run(leader.replica.propose(bytesOf('one')))
  expect(await wordsAfterReturn()).toEqual(['one'])
})

it('a command that a state machine keeps holds no other bytes in memory', async () => {
  const cluster = await TestReplicas.open(1)
  const { replica, machine } = await cluster.leader()
  const apply = machine.apply.bind(machine)
  const batches: number[][] = []
  machine.apply = (batch: readonly AppliedCommand[]) => {
    batches.push(batch.map(({ command }) => command.buffer.byteLength))
    return apply(batch)
  }
  await cluster.run(Promise.all(['one', 'three'].map((word) => replica.propose(bytesOf(word)))))
  expect(batches).toEqual([[3, 5]])
})

it("a call to the caller's own member gets the request as it was", async () => {
  const cluster = await TestReplicas.open(1)
  const { replica } = await cluster.leader()
  replica.handlePeerCalls('echo', (request) => request)
  const buffer = bytesOf('one')
  const response = replica.callPeer(replica.id, 'echo', buffer)
  buffer.fill(0)
  expect(textOf(await cluster.run(response))).toBe('one')
})
