import { type AppliedCommand, BalsaError, type DurableState, type StateMachine } from '@balsa/raft'
import { stateMachineConformance } from '@balsa/raft/conformance'
import { describe, expect, it } from 'vitest'
import { testCluster } from './test-cluster.js'

const ONE = Uint8Array.of(1)
const snapshots = { maxLogBytes: 500, trailingEntries: 0 }

async function* streamOf(text: string): AsyncGenerator<Uint8Array> {
  yield new TextEncoder().encode(text)
}

class Count implements StateMachine<number, null, number> {
  count = 0

  apply(batch: readonly AppliedCommand[]): number[] | Promise<number[]> {
    return batch.map(() => ++this.count)
  }

  query(): number {
    return this.count
  }

  snapshot(): AsyncIterable<Uint8Array> {
    return streamOf(String(this.count))
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    let text = ''
    for await (const chunk of chunks) text += new TextDecoder().decode(chunk)
    this.load(text)
  }

  load(text: string): void {
    this.count = Number(text)
  }
}

/** Implements all of `DurableState`. It stores each batch, and so waits for the log first. */
class DurableCount extends Count {
  readonly durable: DurableState
  readonly #disk: { count: number; index: number }
  readonly #waiting: (() => void)[] = []
  #synced = 0

  constructor(disk = { count: 0, index: 0 }) {
    super()
    this.#disk = disk
    this.count = disk.count
    this.durable = {
      get appliedIndex() {
        return disk.index
      },
      sizeBytes: 8,
      logDurable: (index) => {
        this.#synced = index
        for (const wake of this.#waiting.splice(0)) wake()
      },
      flush: (index) => this.#store(index, this.count),
      reference: (index) => streamOf(`@${index}`),
    }
  }

  async #store(index: number, count: number): Promise<void> {
    while (this.#synced < index) await new Promise<void>((resolve) => this.#waiting.push(resolve))
    if (index >= this.#disk.index) Object.assign(this.#disk, { index, count })
  }

  override async apply(batch: readonly AppliedCommand[]): Promise<number[]> {
    await this.#store(batch.at(-1)?.index ?? 0, this.count + batch.length)
    return super.apply(batch)
  }

  override load(text: string): void {
    if (!text.startsWith('@')) super.load(text)
    else if (Number(text.slice(1)) > this.#disk.index) throw new BalsaError('CORRUPT', 'the state is older than its reference')
  }
}

describe('a machine with a DurableState', () => {
  async function failures(create: () => Count): Promise<string[]> {
    const cases = stateMachineConformance(() => ({ create, commands: Array.from({ length: 20 }, () => ONE), queries: [null] }))
    const outcomes = await Promise.allSettled(cases.map((each) => each.run()))
    return outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? String(outcome.reason) : []))
  }

  it.each([1, 2, 3])('compacts its log, restarts and replaces a member (seed %i)', async (seed) => {
    const disks = Array.from({ length: 5 }, () => ({ count: 0, index: 0 }))
    const machine = (member: number) => new DurableCount(disks[member])
    const cluster = await testCluster({ seed, snapshots, machine, fingerprint: (own) => String(own.query(null)) })
    for (let n = 1; n <= 60; n++) {
      await cluster.propose(ONE)
      if (n % 20 === 5) cluster.crash(2)
      if (n % 20 === 0) cluster.restart(2)
    }
    await cluster.wipe(1)
    await cluster.converge()
    expect(cluster.members.map((id) => cluster.query(id, null))).toEqual([60, 60, 60])
    expect(cluster.status(3).firstIndex).toBeGreaterThan(1)
  })

  it('passes the conformance suite, although its apply waits for the log', async () => {
    expect(await failures(() => new DurableCount())).toEqual([])
  })

  it('fails that suite without methods, or if it takes a reference for a state', async () => {
    expect(await failures(() => Object.assign(new Count(), { durable: { appliedIndex: 0 } }))).toEqual([
      expect.stringContaining('no flush'),
    ])
    class Naive extends DurableCount {
      override load(text: string): void {
        this.count = Number(text)
      }
    }
    expect(await failures(() => new Naive())).toEqual([expect.stringContaining('its own reference')])
  })
})

it.each([1, 2, 3])('with exactlyOnce, proposals at a follower outlive the leader and take effect once (seed %i)', async (seed) => {
  const cluster = await testCluster({ seed, snapshots, exactlyOnce: true, machine: () => new Count() })
  for (let round = 0; round < 8; round++) {
    const leader = await cluster.leader()
    const proposals = Array.from({ length: 5 }, () => cluster.propose(ONE, { member: (leader % 3) + 1 }))
    await cluster.advance(round / 2)
    cluster.crash(leader)
    expect(Math.max(...(await Promise.all(proposals)))).toBe(5 * round + 5)
    cluster.restart(leader)
    await cluster.converge()
  }
  expect(cluster.members.map((id) => cluster.query(id, null))).toEqual([40, 40, 40])
})

it('a timeout names a pending restore', async () => {
  const machine = () => Object.assign(new Count(), { restore: () => new Promise<void>(() => undefined) })
  await expect(testCluster({ machine })).rejects.toThrow(/still pending: restore of member 1.*real I\/O/)
})

it('a snapshot that throws fails the test', async () => {
  class Broken extends Count {
    override snapshot(): never {
      throw new Error('database is locked')
    }
  }
  const cluster = await testCluster({ snapshots, machine: () => new Broken() })
  const proposeMany = async (): Promise<void> => {
    for (let n = 0; n < 60; n++) await cluster.propose(ONE)
  }
  await expect(proposeMany()).rejects.toThrow('database is locked')
})

it('grows from one member, and wipes one only if the others are a majority', async () => {
  const cluster = await testCluster({ size: 1, machine: () => new Count() })
  await cluster.propose(ONE)
  await expect(cluster.wipe(1)).rejects.toMatchObject({ code: 'INVALID' })
  await Promise.all([cluster.add(), cluster.add()])
  expect([await cluster.wipe(1), cluster.members, await cluster.propose(ONE)]).toEqual([4, [2, 3, 4], 2])
  expect(() => cluster.restart(1)).toThrow('was wiped')
  await cluster.close()
  await expect(cluster.propose(ONE)).rejects.toMatchObject({ code: 'STOPPED' })
})
