import { describe, expect, it } from 'vitest'
import { simulate } from './simulation/simulate.js'

type State = { list: number[] }
const program = () => ({ initial: { list: [] }, commands: { push: (state: State, value: number) => void state.list.push(value) } })

describe("one member's commands run in the order of its calls", () => {
  it("a member's commands run in call order across a failover, and the backlog drains while calls continue", async () => {
    const { cluster, instance, follower, switched } = await simulate<State>(program)
    await switched()
    const [member, leader] = [await follower(), await cluster.leader()]
    const count = 600
    let done = 0
    for (let at = 0; at < count; at++) {
      if (at === 20) cluster.crash(leader)
      void instance(member)
        .call('push', [at], { timeoutMs: 10_000 })
        .then(() => done++)
      await cluster.advance(2)
    }
    expect(done).toBeGreaterThan(count - 50)
    await cluster.until(() => done === count)
    const list = await instance(member).read((state) => (state as State).list, { consistency: 'stale' })
    expect(list).toEqual(Array.from({ length: count }, (_, at) => at))
  })

  it("a member's commands continue in call order after one of them has timed out", async () => {
    const { cluster, instance, follower, switched, states } = await simulate<State>(program)
    await switched()
    const member = await follower()
    cluster.partition([member])
    const codes: unknown[] = []
    for (const [at, timeoutMs] of [10_000, 100, 10_000].entries()) {
      const call = instance(member).call('push', [at], { timeoutMs })
      call.then(
        () => (codes[at] = 'ok'),
        () => (codes[at] = 'failed'),
      )
    }
    await cluster.advance(1000)
    cluster.heal()
    await cluster.until(() => codes.filter(Boolean).length === 3)
    expect(codes).toEqual(['ok', 'failed', 'ok'])
    const [{ list } = { list: [] }] = await states()
    expect(['0,2', '0,1,2']).toContain(list.join())
  })
})
