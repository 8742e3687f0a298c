import { describe, expect, it } from 'vitest'
import { simulate } from './simulation/simulate.js'

type State = { n: number }

/**
 * Creates a cluster whose members have diverged. At cluster version 2 every member runs each command itself, so one call of `add` increases
 * `n` by a different amount, `stepOf(member, leader)`, on different members.
 */
async function diverged(stepOf: (member: number, leader: number) => number, seed = 1) {
  let [isHeldBack, leader] = [true, 0]
  const simulation = await simulate<State>(
    (member) => ({ initial: { n: 0 }, commands: { add: (state) => (state.n += stepOf(member, leader)) } }),
    { seed, isHeldBack: () => isHeldBack },
  )
  leader = await simulation.cluster.leader()
  await simulation.call(leader, 'add')
  await simulation.cluster.converge()
  isHeldBack = false
  return { ...simulation, leader }
}

describe('the switch to replicating changes', () => {
  it("the switch to replicating changes adopts the majority's state, and the leader backs up its differing state", async () => {
    const { switched, states, keptAside, errors, leader } = await diverged((member, leading) => (member === leading ? 7 : 1))
    await switched()
    expect(await states()).toEqual([{ n: 1 }, { n: 1 }, { n: 1 }])
    expect(keptAside).toEqual([{ member: leader, state: { n: 7 } }])
    expect(errors).toEqual([expect.stringContaining('members have diverged')])
  })

  it("the switch to replicating changes adopts the leader's state if no state has a majority", async () => {
    const { switched, states, keptAside, leader: n } = await diverged((member) => member)
    await switched()
    expect(await states()).toEqual([{ n }, { n }, { n }])
    expect(keptAside).toHaveLength(2)
  })

  it('the switch to replicating changes waits for a slow member whose state decides the majority', async () => {
    const { cluster, instance, follower, leader, switched, states } = await diverged((member, leading) => (member === leading ? 7 : 1))
    const slow = await follower()
    await cluster.until(() => instance(leader).machine.data.mode === 'frozen')
    cluster.pause(slow)
    await cluster.advance(30_000)
    cluster.resume(slow)
    await switched()
    expect(await states()).toEqual([{ n: 1 }, { n: 1 }, { n: 1 }])
  })

  it('the switch to replicating changes waits for a crashed member that may still run the old release', async () => {
    const { cluster, follower, instance, leader, switched } = await diverged(() => 1)
    const absent = await follower()
    cluster.crash(absent)
    await cluster.advance(20_000)
    expect(instance(leader).machine.data.mode).toBe('calls')
    cluster.restart(absent)
    await switched()
  })

  it.each([1, 2, 3, 4, 5, 6])('members converge if the leader crashes while the state is frozen (seed %i)', async (seed) => {
    let draws = 0
    const { cluster, instance, leader, restart, call, states } = await diverged(() => ++draws, seed)
    await cluster.until(() => instance(leader).machine.data.mode === 'frozen')
    await cluster.advance(2 ** seed - 2)
    await restart(leader)
    const n = await call(leader, 'add')
    for (const member of cluster.members) await restart(member)
    expect(await states()).toEqual([{ n }, { n }, { n }])
  })
})

it.each(['leader', 'follower'])('the periodic state check repairs a %s whose in-memory state was modified', async (role) => {
  const { cluster, follower, instance, leader, switched, states, keptAside } = await diverged(() => 1)
  await switched()
  const member = role === 'leader' ? leader : await follower()
  Object.assign(instance(member).machine.data.state ?? {}, { n: 99 })
  await cluster.until(() => keptAside.length > 0, 120_000)
  expect(await states()).toEqual([{ n: 1 }, { n: 1 }, { n: 1 }])
  expect(keptAside).toEqual([{ member, state: { n: 99 } }])
})
