import { expect, it } from 'vitest'
import { asMemberId } from '../base/types.js'
import { TestReplicas } from './replicas.test-support.js'

/** Breaks links such as `0>1`, and reports the outcome. Member 0 is the first leader. */
async function afterBreaking(size: number, links: string) {
  const cluster = await TestReplicas.open(size)
  const first = await cluster.leader()
  await cluster.clock.advanceAsync(1000)
  const members = [first, ...cluster.members.filter((member) => member !== first)]
  const elected: number[] = []
  members.forEach(({ replica }, at) => replica.on('role', ({ role }) => void (role === 'leader' && elected.push(at))))
  const idOf = (digit = '') => asMemberId(members[Number(digit)]?.id ?? 0)
  for (const [from, , to] of links.split(' ')) cluster.network.cut(idOf(from), idOf(to))
  await cluster.clock.advanceAsync(12_000)
  return { elected, leaderless: members.filter(({ replica }) => replica.leaderId === null).length }
}

it.each(['0>1 1>0', '0>1', '1>0'])('hands over once, to the member that reaches both ends of %s', async (links) => {
  expect(await afterBreaking(3, links)).toEqual({ elected: [2], leaderless: 0 })
})

it.each([
  ['a member can send but not receive', 3, '0>1 2>1'],
  ['every successor would lose another member', 4, '0>1 1>0 2>3 3>2'],
])('keeps the leader if %s', async (_what, size, links) => {
  expect(await afterBreaking(size, links)).toEqual({ elected: [], leaderless: 1 })
})
