import { describe, expect, it } from 'vitest'
import { testCluster } from './test-cluster.js'

describe('testCluster with commands', () => {
  it('a test cluster keeps serving commands after its leader crashes', async () => {
    const cluster = await testCluster({ seed: 7, initial: { n: 0 }, commands: { add: (state, by: number) => (state.n += by) } })
    await cluster.commands.add(2)
    cluster.crash(await cluster.leader())
    expect(await cluster.commands.add(3)).toBe(5)
    expect(await cluster.read((state) => state.n)).toBe(5)
  })

  it.each([1, 2, 3])('applies each command once through loss, partitions, crashes and snapshots (seed %i)', async (seed) => {
    const faults = { seed, network: { lossRate: 0.15, tailMs: 30 }, snapshots: { maxLogBytes: 400, trailingEntries: 0 } }
    const cluster = await testCluster({
      ...faults,
      initial: [] as number[],
      commands: { push: (list, item: number) => list.push(item) - 1 },
    })
    const positions: number[] = []
    for (let round = 0; round < 6; round++) {
      const leader = await cluster.leader()
      const member = (leader % 3) + 1
      // Cut one direction: the member's commands reach the leader, but it receives no entries until the leader has compacted them.
      cluster.cut(leader, member)
      const calls = Array.from({ length: 8 }, (_, at) => cluster.commandsWith({ member }).push(round * 8 + at))
      await cluster.advance(200)
      cluster.crash(leader)
      cluster.heal()
      cluster.restart(leader)
      positions.push(...(await Promise.all(calls)))
      await cluster.converge()
    }
    const list = await cluster.read((all) => all)
    expect(positions.map((at) => list[at])).toEqual([...list.keys()])
  })

  it('a throwing command fails only its call, and an unserializable argument never reaches the log', async () => {
    const cluster = await testCluster({
      initial: { n: 0 },
      commands: { parse: (state, text: string): unknown => [state.n++, JSON.parse(text)] },
    })
    await expect(cluster.commands.parse('{')).rejects.toBeInstanceOf(SyntaxError)
    cluster.crash(1)
    cluster.restart(1)
    await cluster.advance(3000)
    const { lastIndex } = cluster.status(1)
    await expect(cluster.commands.parse(/x/ as never)).rejects.toMatchObject({ code: 'INVALID' })
    await cluster.converge()
    expect(cluster.status(1).lastIndex).toBe(lastIndex)
    expect(cluster.members.map((member) => cluster.query(member, ({ n }) => n))).toEqual([0, 0, 0])
  })

  it('gives all members the result of a non-deterministic command', async () => {
    let outside = 0
    const cluster = await testCluster({ initial: { n: 0 }, commands: { set: (state) => (state.n = Date.now() + outside++) } })
    const result = await cluster.commands.set()
    await cluster.converge()
    expect(cluster.members.map((member) => cluster.query(member, ({ n }) => n))).toEqual([result, result, result])
    expect(outside).toBe(1)
  })
})

it('a new member runs the release of the last deploy', async () => {
  const first = await testCluster({ initial: { n: 0 }, commands: { add: (state) => (state.n += 1) } })
  await first.commands.add()
  const cluster = await first.deploy({ initial: { n: 0 }, commands: { add: (state) => (state.n += 10) } })
  for (const member of cluster.members) await cluster.wipe(member)
  expect([cluster.members, await cluster.commands.add()]).toEqual([[4, 5, 6], 11])
})
