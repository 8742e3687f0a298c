import { expect, it } from 'vitest'
import { asMemberId } from '../../base/types.js'
import { TestReplicas } from '../replicas.test-support.js'

const newcomer = (id: number, name: string) => ({ id: asMemberId(id), name, address: `${name}:1`, clientAddress: '' })
const LIMIT = { timeoutMs: 5000 }

it.each(['add', 'replace'] as const)('after %s, waitFor({ voter }) waits on every member until the new one votes', async (type) => {
  const cluster = await TestReplicas.open(3)
  const { replica, id } = await cluster.leader()
  await cluster.run(replica.waitFor('caught-up'))
  const { members } = replica.status().configuration
  const former = members.find((member) => member.id !== id)
  if (former === undefined) throw new Error('no follower')
  const member = newcomer(4, type === 'add' ? 'd' : former.name)
  const change = type === 'add' ? { type, member, promote: true, witness: false } : { type, id: former.id, member }
  await cluster.run(replica.changeMembership([change]))
  const condition = { voter: member.name }
  expect(await cluster.run(replica.waitFor(condition, LIMIT).catch((error: unknown) => error))).toMatchObject({ code: 'DEADLINE' })

  await cluster.join(4)
  const staying = cluster.members.filter((each) => each.id !== former.id)
  const seen = staying.map((each) => each.replica.waitFor(condition, LIMIT).then(() => each.replica.status().configuration))
  for (const { voters, votersOutgoing } of await cluster.run(Promise.all(seen)))
    expect({ votes: voters.includes(member.id), votersOutgoing }).toEqual({ votes: true, votersOutgoing: [] })
  // Resolving before the commit would make this fail with MEMBERSHIP_PENDING.
  await cluster.run(replica.changeMembership([{ type: 'add', member: newcomer(5, 'e'), promote: false, witness: false }]))
  await cluster.close()
})

it('refuses a condition that it does not know', async () => {
  const cluster = await TestReplicas.open(1)
  for (const condition of [null, {}, { voter: 4 }, 'voter'])
    await expect(cluster.member(1).replica.waitFor(condition as never)).rejects.toMatchObject({ code: 'INVALID' })
  await cluster.close()
})
