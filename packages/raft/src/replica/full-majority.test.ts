import { BalsaError } from '@balsa/util/internal'
import { expect, it } from 'vitest'
import { type TestMember, TestReplicas } from './replicas.test-support.js'
import { bytesOf } from './word-list.test-support.js'

/** The member's disk counts as full until the returned function is called. */
const fill = ({ lifecycle }: TestMember) => lifecycle.health.space.declare(new BalsaError('DISK_FULL', 'full'))

it('a write whose quorum reports a full disk is refused', async () => {
  const cluster = await TestReplicas.open(3)
  const leader = await cluster.leader()
  const followers = cluster.members.filter((member) => member !== leader) as [TestMember, TestMember]
  let shortages: (() => void)[] = []
  const write = async (...full: boolean[]) => {
    for (const end of shortages) end()
    shortages = followers.filter((_, at) => full[at]).map(fill)
    await cluster.clock.advanceAsync(2000)
    return cluster.run(
      leader.replica.propose(Uint8Array.of(97)).then(
        () => 'accepted',
        ({ code }: { code: string }) => code,
      ),
    )
  }
  expect([await write(true, false), await write(true, true), await write(false, true)]).toEqual(['accepted', 'NO_SPACE', 'accepted'])
  await cluster.crash(followers[0])
  expect(await write(false, true)).toBe('NO_SPACE')
  await cluster.close()
})

it('a cluster whose disks are all full commits only the commands that `admits` allows', async () => {
  const cluster = await TestReplicas.open(3)
  const { replica } = await cluster.leader()
  for (const member of cluster.members) {
    member.lifecycle.health.space.admits = (command) => command[0] === 100
    fill(member)
  }
  await cluster.clock.advanceAsync(2000)
  const outcomes = await cluster.run(Promise.allSettled([97, 100].map((byte) => replica.propose(Uint8Array.of(byte)))))
  expect(outcomes).toMatchObject([{ reason: { code: 'NO_SPACE' } }, { status: 'fulfilled' }])
  await cluster.close()
})

it('a first command that full disks have refused still precedes the first write of its term', async () => {
  const cluster = await TestReplicas.open(3, { firstCommand: ({ index }) => bytesOf(`first@${index}`) })
  const former = await cluster.leader()
  const shortages = cluster.members.filter((member) => member !== former).map(fill)
  await cluster.clock.advanceAsync(2000)
  await cluster.crash(former)
  const { replica, machine } = await cluster.leader()
  const { term } = replica
  await expect(cluster.run(replica.propose(bytesOf('refused')))).rejects.toMatchObject({ code: 'NO_SPACE' })
  expect(machine.words).toEqual(['first@1'])
  for (const end of shortages) end()
  await cluster.clock.advanceAsync(2000)
  for (const word of ['a', 'b']) await cluster.run(replica.propose(bytesOf(word)))
  expect([replica.term, machine.words]).toEqual([term, ['first@1', 'first@3', 'a', 'b']])
  await cluster.close()
})
