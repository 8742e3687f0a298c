import type { AppliedCommand, StateMachine } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { testCluster } from './test-cluster.js'

/** The example of docs/testing.md: a counter. */
class Counter implements StateMachine<number, 'value', number> {
  #value = 0

  apply(batch: readonly AppliedCommand[]): readonly number[] {
    return batch.map(({ command }) => (this.#value += command[0] ?? 0))
  }

  query(): number {
    return this.#value
  }

  async *snapshot(): AsyncGenerator<Uint8Array> {
    yield new TextEncoder().encode(String(this.#value))
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    let text = ''
    for await (const chunk of chunks) text += new TextDecoder().decode(chunk)
    this.#value = Number(text)
  }
}

const add = (amount: number): Uint8Array => Uint8Array.of(amount)

describe('groups on one clock', () => {
  const machine = (): Counter => new Counter()

  it('advances all groups with a call on one, and keeps their states and faults apart', async () => {
    const east = await testCluster({ seed: 1, machine })
    const west = await testCluster({ seed: 2, machine, sharesClockWith: east })
    expect(await Promise.all([east.propose(add(2)), west.propose(add(3))])).toEqual([2, 3])
    const old = await west.leader()
    west.crash(old)
    await east.advance(5000)
    const roles = west.members.filter((member) => member !== old).map((member) => west.status(member).role)
    expect(roles.sort()).toEqual(['follower', 'leader'])
    expect({ eastValue: east.query(old, 'value'), westMs: west.nowMs }).toEqual({ eastValue: 2, westMs: east.nowMs })
    await east.close()
    expect(await west.propose(add(1))).toBe(4)
  })

  it('reports a divergence in another group, with the seed of that group', async () => {
    const east = await testCluster({ seed: 1, machine })
    const diverging = (member: number) => Object.assign(new Counter(), { apply: (batch: readonly unknown[]) => batch.map(() => member) })
    const west = await testCluster({ seed: 2, machine: diverging, sharesClockWith: east })
    const proposed = west.propose(add(1)).catch(() => undefined)
    await expect(east.advance(5000)).rejects.toThrow('test cluster, seed 2')
    await proposed
  })

  it('refuses a cluster that was not awaited', async () => {
    const pending = testCluster({ machine })
    await expect(testCluster({ machine, sharesClockWith: pending as never })).rejects.toMatchObject({ code: 'INVALID' })
    await pending
  })
})

describe('testCluster', () => {
  it('lets a caller reuse its buffer at once, as a replica does', async () => {
    const cluster = await testCluster({ size: 3, seed: 7, machine: () => new Counter() })
    const command = add(1)
    const proposed = cluster.propose(command)
    command.fill(2)
    expect(await proposed).toBe(1)
  })

  it('keeps a counter through the loss of its leader', async () => {
    const cluster = await testCluster({ size: 3, seed: 7, machine: () => new Counter() })
    expect(await cluster.propose(add(2))).toBe(2)
    const old = await cluster.leader()
    cluster.crash(old)
    expect(await cluster.propose(add(3))).toBe(5)
    expect(await cluster.leader()).not.toBe(old)
    cluster.restart(old)
    await cluster.converge()
    expect(cluster.query(old, 'value')).toBe(5)
  })

  it('commits nothing in a minority partition, and lets the minority catch up after healing', async () => {
    const cluster = await testCluster({ size: 5, seed: 11, machine: () => new Counter() })
    const leader = await cluster.leader()
    const [other = 0] = cluster.members.filter((id) => id !== leader)
    cluster.partition(
      [leader, other],
      cluster.members.filter((id) => id !== leader && id !== other),
    )
    await expect(cluster.propose(add(9), { member: leader, timeoutMs: 200 })).rejects.toMatchObject({ family: 'unknown' })
    await cluster.advance(2000)
    expect(await cluster.propose(add(1))).toBe(1)
    cluster.heal()
    await cluster.converge()
    expect(cluster.members.map((id) => cluster.query(id, 'value'))).toEqual([1, 1, 1, 1, 1])
  })

  it('advances by exactly the requested time while a longer advance is pending', async () => {
    const cluster = await testCluster({ machine: () => new Counter() })
    const startMs = cluster.nowMs
    const longer = cluster.advance(5000)
    await cluster.advance(103)
    expect(cluster.nowMs).toBe(startMs + 103)
    await longer
    expect(cluster.nowMs).toBe(startMs + 5000)
  })

  it('restores a restarted member from a snapshot', async () => {
    const cluster = await testCluster({
      size: 3,
      seed: 3,
      machine: () => new Counter(),
      snapshots: { maxLogBytes: 500, trailingEntries: 0 },
    })
    const [victim = 0] = cluster.members.filter((id) => id !== cluster.status(1).leaderId)
    cluster.crash(victim)
    for (let i = 0; i < 60; i++) await cluster.propose(add(1))
    cluster.restart(victim)
    await cluster.converge()
    expect(cluster.query(victim, 'value')).toBe(60)
    expect(cluster.status(victim).snapshotIndex).toBeGreaterThan(0)
    expect(await cluster.read('value', { member: victim })).toBe(60)
  })

  it('finds a state machine that is not deterministic, and names the seed', async () => {
    class Drifting extends Counter {
      readonly #bias: number
      constructor(bias: number) {
        super()
        this.#bias = bias
      }
      override apply(batch: readonly AppliedCommand[]): readonly number[] {
        return super.apply(batch).map((value) => value + this.#bias)
      }
    }
    const cluster = await testCluster({ size: 3, seed: 5, machine: (member) => new Drifting(member === 2 ? 1 : 0) })
    const run = async (): Promise<void> => {
      await cluster.propose(add(1))
      await cluster.converge()
    }
    await expect(run()).rejects.toThrow(/state-machine-safety[\s\S]*seed 5/)
  })

  it.each([
    undefined,
    {},
    { machine: new Counter() },
    { machine: () => new Counter(), sede: 7 },
    { machine: () => new Counter(), size: 9 },
  ])('refuses the options %o', async (options) => expect(testCluster(options as never)).rejects.toMatchObject({ code: 'INVALID' }))

  it('gives the same run for the same seed', async () => {
    const traces: string[] = []
    for (let time = 0; time < 2; time++) {
      const cluster = await testCluster({ size: 3, seed: 42, machine: () => new Counter(), network: { lossRate: 0.2, tailMs: 5 } })
      for (let i = 0; i < 10; i++) await cluster.propose(add(1))
      cluster.crash(await cluster.leader())
      await cluster.propose(add(1))
      traces.push(`${cluster.nowMs}\n${cluster.trace(400).join('\n')}`)
    }
    expect(traces[0]).toBe(traces[1])
  })

  it('rejects a fingerprint that is not a string', async () => {
    await expect(testCluster({ machine: () => new Counter(), fingerprint: () => undefined as never })).rejects.toThrow(
      'fingerprint must return a string',
    )
  })

  it('reports OUTCOME_UNKNOWN for a command whose member crashes', async () => {
    const cluster = await testCluster({ machine: () => new Counter() })
    const leader = await cluster.leader()
    await cluster.converge()
    // Block the followers' responses, or the entry could commit before the slower follower has it.
    for (const id of cluster.members) if (id !== leader) cluster.cut(id, leader)
    const { lastIndex } = cluster.status(leader)
    const outcome = cluster.propose(add(1), { member: leader }).catch((error: unknown) => error)
    await cluster.until(() => cluster.members.every((id) => cluster.status(id).lastIndex > lastIndex))
    cluster.crash(leader)
    const crashedMs = cluster.nowMs
    expect(await outcome).toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    expect(cluster.nowMs).toBe(crashedMs)
    expect(await cluster.read('value')).toBe(1)
  })

  it("enforces a call's timeout on a paused member", async () => {
    const cluster = await testCluster({ machine: () => new Counter() })
    const member = await cluster.leader()
    cluster.pause(member)
    const pausedMs = cluster.nowMs
    await expect(cluster.propose(add(1), { member, timeoutMs: 500 })).rejects.toMatchObject({ family: 'unknown' })
    expect(cluster.nowMs - pausedMs).toBeLessThan(1000)
  })
})
