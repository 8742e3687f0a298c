import { describe, expect, it } from 'vitest'
import { simulate } from './simulation/simulate.js'

type State = { n: number }
type Failure = 'hang' | 'exit' | 'kill'

async function clusterOf(size: number) {
  let isFailing = true
  const simulation = await simulate<State>(
    (member) => ({
      initial: { n: 0 },
      commands: {
        add: (state) => ++state.n,
        bad: (state, failure: Failure): number => {
          if (isFailing) simulation.processes[failure](member)
          return ++state.n
        },
      },
    }),
    { size },
  )
  const [leader, caller] = [await simulation.cluster.leader(), await simulation.follower()]
  const begin = (name: string, ...args: unknown[]) => {
    const call = { outcome: undefined as unknown }
    const settle = (outcome: unknown) => (call.outcome = outcome)
    void simulation.instance(caller).call(name, args, { timeoutMs: 20_000 }).then(settle, settle)
    return call
  }
  return { ...simulation, leader, caller, begin, cure: () => (isFailing = false) }
}

const NAMED = { code: 'OUTCOME_UNKNOWN', message: expect.stringContaining('command "bad" may have hung or ended member') }

describe('a call whose executing member stops responding', () => {
  it('a hanging command freezes only the first member that runs it, and concurrent calls take effect', async () => {
    const { cluster, begin, processes, leader, errors } = await clusterOf(3)
    const calls = [begin('add'), begin('bad', 'hang'), begin('add')]
    await cluster.advance(21_000)
    expect(processes.frozen).toEqual([leader])
    expect(calls).toMatchObject([{ outcome: 1 }, { outcome: NAMED }, { outcome: 2 }])
    expect(errors).toEqual([expect.stringMatching(/interrupted.*"command":"bad"/)])
  })

  it('a call that hung a member fails as soon as that member is restarted', async () => {
    const { cluster, begin, processes, leader, restart, states } = await clusterOf(3)
    const call = begin('bad', 'hang')
    await cluster.advance(3000)
    await restart(leader)
    await cluster.advance(1000)
    expect([call, processes.frozen, await states()]).toMatchObject([{ outcome: NAMED }, [leader], [{ n: 0 }, { n: 0 }, { n: 0 }]])
  })

  it('a call takes effect exactly once if the member that runs it appears to hang but later resumes', async () => {
    const { cluster, begin, leader, cure, states } = await clusterOf(3)
    const call = begin('bad', 'hang')
    await cluster.advance(3000)
    cure()
    cluster.resume(leader)
    await cluster.advance(3000)
    expect([call, await states()]).toEqual([{ outcome: 1 }, [{ n: 1 }, { n: 1 }, { n: 1 }]])
  })

  it('a call is not run again if an exiting member reported it as the likely cause of the exit', async () => {
    const { cluster, begin, processes, leader } = await clusterOf(3)
    const calls = [begin('add'), begin('bad', 'exit')]
    await cluster.advance(3000)
    expect([calls, processes.frozen]).toMatchObject([[{ outcome: 1 }, { outcome: NAMED }], [leader]])
  })

  it('a call is not run a third time after two members died silently while running it', async () => {
    const { cluster, begin, processes, caller } = await clusterOf(5)
    const call = begin('bad', 'kill')
    // Keep the caller out of the first election: as the next leader it would die itself, and report nothing.
    await cluster.advance(100)
    cluster.pause(caller)
    await cluster.advance(3000)
    cluster.resume(caller)
    await cluster.advance(21_000)
    expect(processes.frozen).toHaveLength(2)
    expect(processes.frozen).not.toContain(caller)
    expect(call.outcome).toMatchObject(NAMED)
  })
})
