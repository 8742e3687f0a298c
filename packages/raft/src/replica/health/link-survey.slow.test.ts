import { expect, it } from 'vitest'
import { asMemberId } from '../../base/types.js'
import { TestReplicas } from '../replicas.test-support.js'

/** Breaks links such as `0>1`, and reports the outcome. Member 0 is the first leader. */
async function afterBreaking(size: number, links: string) {
  const cluster = await TestReplicas.open(size)
  const first = await cluster.leader()
  await cluster.clock.advanceAsync(1000)
  const members = [first, ...cluster.members.filter((member) => member !== first)]
  const elected: number[] = []
  members.forEach(({ replica }, at) =>
    replica.on('role', ({ role }) => {
      if (role === 'leader') elected.push(at)
    }),
  )
  const idOf = (digit = '') => asMemberId(members[Number(digit)]?.id ?? 0)
  for (const [from, , to] of links.split(' ')) cluster.network.cut(idOf(from), idOf(to))
  await cluster.clock.advanceAsync(12_000)
  return { elected, leaderless: members.filter(({ replica }) => replica.leaderId === null).length }
}

it.each(['0>1 1>0', '0>1', '1>0'])('hands over once, to the member that reaches both ends of %s', async (links) => {
  expect(await afterBreaking(3, links)).toEqual({ elected: [2], leaderless: 0 })
})

it('hands over to a member that reaches more voters, although it loses one', async () => {
  // Member 4 reaches only the leader, which reaches only 1 besides.
  const links = ['0>2 2>0 0>3 3>0', ...[1, 2, 3].map((other) => `4>${other} ${other}>4`)].join(' ')
  expect(await afterBreaking(5, links)).toEqual({ elected: [1], leaderless: 1 })
})

/** Restarts the only member that reaches all others, once in each period. */
async function restartingEvery(periodMs: number, rounds: number) {
  const cluster = await TestReplicas.open(5)
  const unstable = await cluster.leader()
  await cluster.clock.advanceAsync(1000)
  const [remote, ...others] = cluster.members.filter((member) => member !== unstable)
  cluster.network.addFilter(({ from, to }) => ![from, to].includes(remote?.id ?? from) || [from, to].includes(unstable.id))
  let elections = 0
  for (const { replica } of others)
    replica.on('role', ({ role }) => {
      if (role === 'leader') elections++
    })
  for (let round = 0; round < rounds; round++) {
    await cluster.crash(unstable)
    await cluster.clock.advanceAsync(1000)
    await cluster.restart(unstable)
    await cluster.clock.advanceAsync(periodMs - 1000)
  }
  return { cluster, unstable, elections }
}

it('returns leadership at once to a member that had led for a whole cool-down', async () => {
  const { cluster, unstable } = await restartingEvery(45_000, 1)
  await cluster.crash(unstable)
  await cluster.clock.advanceAsync(1000)
  await cluster.restart(unstable)
  await cluster.clock.advanceAsync(10_000)
  expect(unstable.replica.role).toBe('leader')
})

it('returns leadership to a member in a crash loop only once, and again when it has become stable', async () => {
  const { cluster, unstable, elections } = await restartingEvery(7000, 12)
  expect(elections).toBe(2)
  await cluster.clock.advanceAsync(35_000)
  expect(unstable.replica.role).toBe('leader')
})

it('stops handing over from unfit members to one in a crash loop', async () => {
  const cluster = await TestReplicas.open(3)
  const unstable = await cluster.leader()
  let elections = 0
  for (const { replica } of cluster.members.filter((member) => member !== unstable)) {
    replica.reportUnfit('a test')
    replica.on('role', ({ role }) => {
      if (role === 'leader') elections++
    })
  }
  for (let round = 0; round < 20; round++) {
    await cluster.crash(unstable)
    await cluster.clock.advanceAsync(1000)
    await cluster.restart(unstable)
    await cluster.clock.advanceAsync(9000)
  }
  expect(elections).toBe(2)
})

it.each([
  ['a member can send but not receive', 3, '0>1 2>1'],
  ['every successor would lose another member', 4, '0>1 1>0 2>3 3>2'],
])('keeps the leader if %s', async (_what, size, links) => {
  expect(await afterBreaking(size, links)).toEqual({ elected: [], leaderless: 1 })
})
