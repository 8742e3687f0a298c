import { describe, expect, it } from 'vitest'
import { simulate } from './simulation/simulate.js'

type State = { n: number; visits?: number }
const add = (state: State) => ++state.n

describe('commands', () => {
  it('concurrent commands share one log entry, and a failing command does not affect the others', async () => {
    const commands = { add, fail: (state: State) => JSON.parse(`${add(state)}!`) }
    const { cluster, call, follower, switched } = await simulate<State>(() => ({ initial: { n: 0 }, commands }))
    await switched()
    const member = await follower()
    const { lastIndex } = cluster.status(member)
    const results = await Promise.all(['add', 'fail', 'add'].map((name) => call(member, name).catch((error: Error) => error.name)))
    expect([results, cluster.status(member).lastIndex]).toEqual([[1, 'SyntaxError', 2], lastIndex + 1])
  })

  it("a command's error keeps its class on every member, with the properties from the committed run", async () => {
    let runs = 0
    class SoldOut extends Error {
      readonly details = { left: [0] }
      readonly run = ++runs
    }
    const buy = (state: State) => {
      if (state.n % 2 === 0) throw new SoldOut(`run ${runs + 1}`)
    }
    const { cluster, call } = await simulate<State>(() => ({ initial: { n: 0 }, commands: { add, buy } }))
    for (const member of cluster.members) {
      const run = runs + 1
      // `add` follows in the same batch, and changes the state so that `buy` would no longer throw.
      const [error] = await Promise.all([call(member, 'buy').catch((thrown: unknown) => thrown), call(member, 'add')])
      expect(error).toBeInstanceOf(SoldOut)
      expect(error).toMatchObject({ message: `run ${run}`, run, details: { left: [0] } })
      await call(member, 'add')
    }
  })

  it('a command called on a follower returns without waiting for a heartbeat', async () => {
    const { cluster, call } = await simulate<State>(() => ({ initial: { n: 0 }, commands: { add } }), { core: { commitNotifyMs: 45 } })
    await call(1, 'add')
    for (const member of cluster.members) {
      const startMs = cluster.nowMs
      for (let left = 10; left > 0; left--) await call(member, 'add')
      expect(cluster.nowMs - startMs).toBeLessThan(300)
    }
  })

  it('past commands keep their effect when a member restarts with changed code', async () => {
    let step = 1
    const { cluster, call, restart, states } = await simulate<State>(() => ({
      initial: { n: 0 },
      commands: { add: (state) => (state.n += step) },
    }))
    for (const member of cluster.members) {
      await call(member, 'add')
      step *= 10
      await restart(member)
    }
    expect(await states()).toEqual([{ n: 111 }, { n: 111 }, { n: 111 }])
  })
})

describe('a new field', () => {
  const commands = { add, visit: (state: State) => ++(state.visits as number) }
  const migrations = { addVisits: (state: State) => (state.visits = state.n), double: (state: State) => ((state.visits as number) *= 2) }

  it('migrations run once and in order, when the first member that has them starts', async () => {
    let release: object = {}
    const { cluster, call, restart, follower, states, errors } = await simulate<State>(
      () => ({ initial: { n: 5 }, commands, ...release }),
      { snapshots: { maxLogBytes: 100 } },
    )
    release = { initial: { n: 5, visits: 0 }, migrations }
    for (const member of [await follower(), ...cluster.members]) {
      await restart(member)
      await call(member, 'visit')
    }
    expect([(await states()).map(({ visits }) => visits), errors]).toEqual([
      [14, 14, 14],
      Array(2).fill(expect.stringContaining('is outdated')),
    ])
  })

  it('a new cluster starts from initial and skips the migrations', async () => {
    const { call } = await simulate<State>(() => ({ initial: { n: 5, visits: 0 }, commands, migrations }))
    expect(await call(1, 'visit')).toBe(1)
  })
})
