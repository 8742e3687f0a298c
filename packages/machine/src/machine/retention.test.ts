import { ManualClock, SeededRandom } from '@balsa/raft'
import { hasRule } from '@balsa/raft/internal'
import { describe, expect, it } from 'vitest'
import { MAX_CLUSTER_VERSION } from '../model/cluster-version.js'
import type { Command } from '../model/command.js'
import { decodeCommand } from '../model/command.js'
import type { RetentionSetting } from '../model/retention-setting.js'
import { type AgeSpan, isSpanOver, revisionAt, withSpan } from '../mvcc/revision-ages.js'
import { DrivenMachine, epoch, put } from './driven-machine.test-support.js'
import { LeaderDuty } from './leader-duty.js'

const [SECOND, MINUTE, DAY] = [1000, 60_000, 86_400_000]

/** A single node. A restart keeps only its stored state, and cluster time stands still while it is down. */
class Node {
  readonly clock = new ManualClock()
  readonly compactions: number[] = []
  machine = new DrivenMachine({ clock: this.clock })
  role = 'leader'
  readonly #setting: RetentionSetting | null
  readonly #clusterVersion: number
  #duty: LeaderDuty | null = null

  constructor(setting: RetentionSetting | null, clusterVersion = MAX_CLUSTER_VERSION) {
    this.#setting = setting
    this.#clusterVersion = clusterVersion
    this.#start([])
  }

  get compacted(): number {
    return this.machine.history.compactedRevision
  }

  /** Lets time pass, with a put at the start of each step. */
  write(steps: number, stepMs: number): void {
    for (let step = 0; step < steps; step++) {
      this.machine.run(put('key'))
      this.idle(stepMs)
    }
  }

  idle(ms: number): void {
    this.machine.nowMs += ms
    this.clock.advance(ms)
  }

  /** `early` is applied before the new leader has logged the wall time. */
  async restart(downMs: number, ...early: ReturnType<typeof put>[]): Promise<void> {
    this.#duty?.stop()
    this.clock.advance(downMs)
    this.machine = await this.machine.copy({ clock: this.clock })
    this.machine.nowMs = this.machine.timeMs
    this.machine.term++
    this.#start(early)
  }

  #start(early: readonly ReturnType<typeof put>[]): void {
    const { clock, machine } = this
    const { term } = machine
    const wallMs = 1e12 + clock.now()
    const reading: Command = hasRule(this.#clusterVersion, 'wallDeadlines')
      ? { type: 'wallClock', term, offsetMs: wallMs - machine.nowMs }
      : { type: 'clock', term, wallMs }
    machine.run(epoch(term, { clusterVersion: this.#clusterVersion }), ...early, reading)
    const retention = { autoCompaction: this.#setting }
    this.#duty = new LeaderDuty({ clock, machine, random: new SeededRandom(1), peerVersions: () => [null], ...retention })
    // The epoch above stands for this command. Without the call, the duty would begin a second one.
    this.#duty.firstCommand({ index: 2 })
    const propose = async (command: Uint8Array): Promise<void> => {
      machine.run(command)
      if (decodeCommand(command).type === 'compact') this.compactions.push(this.compacted)
    }
    const role = (): string => this.role
    this.#duty.start({
      term,
      leaderId: 1,
      propose,
      get role() {
        return role()
      },
    })
  }
}

describe('a periodic retention', () => {
  const setting = { mode: 'periodic', retentionMs: 10 * SECOND } as const

  it.each([5, MAX_CLUSTER_VERSION])('compacts to the revision that was current one period ago (cluster version %i)', (version) => {
    const node = new Node(setting, version)
    node.write(10, SECOND)
    expect(node.compactions).toEqual([])
    node.write(3, SECOND)
    expect(node.compactions).toEqual([2, 3, 4])
    node.idle(20 * SECOND)
    expect(node.compacted).toBe(node.machine.revision)
  })

  it('compacts only on the leader, and at once on a new one', () => {
    const node = new Node(setting)
    node.role = 'follower'
    node.write(20, SECOND)
    expect(node.compactions).toEqual([])
    node.role = 'leader'
    node.idle(SECOND / 2)
    expect(node.compactions).toEqual([11])
  })

  it('applies to an application that is deployed more often, and counts the downtime', async () => {
    const node = new Node({ mode: 'periodic', retentionMs: 7 * DAY })
    for (let day = 1; day <= 20; day++) {
      node.write(10, SECOND)
      await node.restart(DAY - 10 * SECOND)
      // Each day has ten revisions. Those of seven days ago are a few seconds too young.
      expect(node.compacted).toBe(day < 8 ? 0 : 1 + 10 * (day - 7))
    }
  })

  it.each([[[]], [[epoch(77)]]])('does not age a write by downtime that came before it (later epochs: %j)', async (later) => {
    const node = new Node(setting)
    node.write(1, SECOND / 10)
    await node.restart(DAY, put('key'), put('key'), ...later)
    node.idle(5 * SECOND)
    expect([node.compacted, node.machine.revision]).toEqual([2, 4])
  })
})

it('keeps a number of revisions, with a compaction every five minutes, also across restarts', async () => {
  const node = new Node({ mode: 'revision', retention: 100 })
  for (let minute = 0; minute < 5; minute++) {
    node.write(60, SECOND)
    await node.restart(0)
  }
  expect(node.compactions).toEqual([])
  node.write(10 * 60, SECOND)
  expect(node.compactions).toHaveLength(2)
  expect(node.machine.revision - node.compacted).toBeLessThanOrEqual(100 + 5 * 60)
})

it('keeps 15 minutes and 100,000 revisions by default, also across restarts', async () => {
  const node = new Node(null)
  node.machine.run({ type: 'bumpRevision', stamp: null, by: 0, atLeast: 500_000, markCompacted: false })
  for (let minute = 1; minute <= 17; minute++) {
    node.idle(MINUTE / 2)
    await node.restart(MINUTE / 2)
    expect(node.compacted).toBe(minute <= 15 ? 0 : 400_000)
  }
})

it('stores equal ages on members that kept different ones before the cluster version rose', async () => {
  const node = new Node(null, 5)
  node.write(5, SECOND)
  const members = [node.machine, await node.machine.copy()]
  for (const machine of members) machine.run(epoch(9, { clusterVersion: MAX_CLUSTER_VERSION }), put('key'))
  const [first, second] = await Promise.all(members.map(async (machine) => (await machine.snapshot()[Symbol.asyncIterator]().next()).value))
  expect(first).toEqual(second)
})

it('keeps the ages of a year in a few hundred spans, and never overstates one', () => {
  const random = new SeededRandom(1)
  const writtenMs = [0]
  let spans: readonly AgeSpan[] = []
  let nowMs = 0
  // Write ever more often, so that spans of every age have to be merged.
  for (let leftMs = 365 * DAY; leftMs > 0;) {
    if (isSpanOver(spans, nowMs)) spans = withSpan(spans, writtenMs.length - 1, 0, nowMs)
    writtenMs.push(nowMs)
    const stepMs = 1 + random.int(Math.ceil(500 + leftMs / 100))
    nowMs += stepMs
    leftMs -= stepMs
  }
  expect(spans.length).toBeLessThan(500)
  for (const ageMs of [10 * SECOND, 15 * MINUTE, DAY, 100 * DAY]) {
    const revision = revisionAt(spans, writtenMs.length - 1, nowMs - ageMs)
    expect(nowMs - (writtenMs[revision] ?? NaN)).toBeGreaterThanOrEqual(ageMs)
    expect(nowMs - (writtenMs[revision + 1] ?? NaN)).toBeLessThanOrEqual((ageMs * 17) / 16 + SECOND)
  }
})
