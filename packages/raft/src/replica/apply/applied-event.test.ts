import { expect, it } from 'vitest'
import { type TestMember, TestReplicas } from '../replicas.test-support.js'
import { bytesOf, textOf, WordList } from '../word-list.test-support.js'

it.each([false, true])('applied reports each command as the state machine has got it (exactlyOnce: %s)', async (exactlyOnce) => {
  const newMachine = () => Object.assign(new WordList(), { machineVersion: 2 })
  const cluster = await TestReplicas.open(3, { exactlyOnce }, { newMachine })
  const leader = await cluster.leader()
  const { replica, machine } = cluster.members.find((member) => member !== leader) as TestMember
  const seen: object[] = []
  replica.on('applied', ({ commands }) =>
    seen.push(...commands.map(({ index, command, result }) => ({ index, word: textOf(command), result }))),
  )
  const words = ['one', 'two', 'three']
  const proposed = await cluster.run(Promise.all(words.map((word) => leader.replica.propose(bytesOf(word)))))
  await cluster.run(replica.waitFor({ index: Math.max(...proposed.map(({ index }) => index)) }))
  expect(machine.words).toEqual(words)
  expect(seen).toEqual(proposed.map(({ index, result }, at) => ({ index, word: words[at], result })))
  await cluster.close()
})

it('applied leaves out a duplicate', async () => {
  const cluster = await TestReplicas.open(1, { exactlyOnce: true })
  const member = await cluster.leader()
  const { index } = await cluster.run(member.replica.propose(bytesOf('once')))
  const [entry] = await cluster.run(member.storage.readEntries(index, index, 1000))
  await cluster.crash(member)
  await cluster.restart(member, { firstCommand: () => entry?.payload ?? null })
  const seen: number[] = []
  member.replica.on('applied', ({ commands }) => seen.push(...commands.map((command) => command.index)))
  const next = await cluster.run(member.replica.propose(bytesOf('next')))
  expect(next.index).toBe(index + 3)
  expect(seen.filter((at) => at > index)).toEqual([next.index])
  await cluster.close()
})

it('waitFor({ index }) ends at its deadline, and refuses what is no index', async () => {
  const cluster = await TestReplicas.open(1)
  const { replica } = await cluster.leader()
  await expect(cluster.run(replica.waitFor({ index: 99 }, { timeoutMs: 50 }))).rejects.toMatchObject({ code: 'DEADLINE' })
  await expect(replica.waitFor({ index: '1' as never })).rejects.toMatchObject({ code: 'INVALID' })
  await cluster.close()
})
