import { describe, expect, it } from 'vitest'
import { simulate } from './simulation/simulate.js'

type State = { n: number }

/**
 * Creates a cluster that is about to switch to replicating changes, and whose members have diverged, as after commands of release 0.2.0
 * that were not deterministic. Each member's `n` is `valueOf(member, leader)`.
 */
async function diverged(valueOf: (member: number, leader: number) => number, seed = 1) {
  const program = { initial: { n: 0 }, commands: { add: (state: State) => (state.n += 1) } }
  const simulation = await simulate<State>(() => program, { seed, awaitsReady: false })
  const { cluster, instance } = simulation
  const leader = await cluster.leader()
  for (const member of cluster.members) {
    expect(instance(member).machine.data.mode).toBe('calls')
    Object.assign(instance(member).machine.data, { state: { n: valueOf(member, leader) } })
  }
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
