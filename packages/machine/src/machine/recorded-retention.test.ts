import { ManualClock, SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { keyFromString } from '../backend/byte-string.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import type { RetentionSetting } from '../model/retention-setting.js'
import { DrivenMachine, put } from './driven-machine.test-support.js'
import { LeaderDuty, type LeaderDutyOptions } from './leader-duty.js'

const [HOUR, DAY] = [3_600_000, 86_400_000]
const MONTH: RetentionSetting = { mode: 'periodic', retentionMs: 30 * DAY }

/** A single node that is opened again and again, each time with other options. Cluster time stands still in between. */
class Node {
  readonly clock = new ManualClock()
  machine: DrivenMachine
  readonly #maxClusterVersion: number

  constructor(maxClusterVersion = 9) {
    this.#maxClusterVersion = maxClusterVersion
    this.machine = new DrivenMachine({ clock: this.clock, maxClusterVersion })
  }

  /** Opens the node after `downMs`, and applies the retention. */
  async open(options: Partial<LeaderDutyOptions> = {}, downMs = 0): Promise<DrivenMachine> {
    const { clock } = this
    clock.advance(downMs)
    const backend = new MemoryBackend({ persistent: true })
    const machine = await this.machine.copy({ clock, backend, maxClusterVersion: this.#maxClusterVersion })
    this.machine = machine
    const term = ++machine.term
    const duty = new LeaderDuty({
      clock,
      machine,
      random: new SeededRandom(term),
      peerVersions: () => [],
      maxHistoryAgeMs: DAY,
      ...options,
    })
    machine.run(duty.firstCommand({ index: machine.appliedIndex + 1 }))
    machine.run({ type: 'wallClock', term, offsetMs: 1e12 + clock.now() - machine.nowMs })
    await duty.compactNow({ role: 'leader', term, leaderId: 1, propose: async (command) => machine.run(command) })
    return machine
  }
}

async function withTwoPrices(options: Partial<LeaderDutyOptions>, version = 9): Promise<Node> {
  const node = new Node(version)
  ;(await node.open(options)).run(put('price', '5'), put('price', '6'))
  return node
}

describe('an opening without a retention', () => {
  it('keeps the history that the recorded one covers, and no more', async () => {
    const node = await withTwoPrices({ autoCompaction: MONTH })
    expect((await node.open({}, 3 * DAY)).history).toMatchObject({ compactedRevision: 0, maxBytes: Number.MAX_SAFE_INTEGER })
    expect((await node.open({}, 30 * DAY)).history.compactedRevision).toBe(node.machine.revision)
  })

  it('keeps the recorded size limit, also if it sets a retention', async () => {
    const node = await withTwoPrices({ maxHistoryBytes: 2 ** 40 })
    expect((await node.open()).history.maxBytes).toBe(2 ** 40)
    expect((await node.open({ autoCompaction: MONTH })).history.maxBytes).toBe(2 ** 40)
  })

  it('keeps the recorded retention if it sets a size limit', async () => {
    const node = await withTwoPrices({ autoCompaction: MONTH })
    const { history } = await node.open({ maxHistoryBytes: 2 ** 30 }, 3 * DAY)
    expect(history).toMatchObject({ compactedRevision: 0, maxBytes: 2 ** 30, retention: MONTH })
  })

  it.each([
    { version: 8, isCompacted: false },
    { version: 9, isCompacted: true },
  ])('by a tool compacts a store of version $version: $isCompacted', async ({ version, isCompacted }) => {
    const node = await withTwoPrices({}, version)
    const { history } = await node.open({ keepsUnrecordedHistory: true }, 3 * DAY)
    expect(history.compactedRevision > 0).toBe(isCompacted)
  })
})

it('returns both settings to their defaults when it is asked to', async () => {
  const node = await withTwoPrices({ autoCompaction: MONTH, maxHistoryBytes: 2 ** 40 })
  await node.open({ autoCompaction: { mode: 'default' } })
  const { history, revision } = await node.open({}, 3 * DAY)
  expect(history).toMatchObject({ compactedRevision: revision, maxBytes: 2 ** 31, isLimitSet: false })
})

it('compacts nothing before the member has applied the log up to its own term', async () => {
  const node = await withTwoPrices({})
  const { machine, clock } = node
  clock.advance(3 * DAY)
  const duty = new LeaderDuty({ clock, machine, random: new SeededRandom(1), peerVersions: () => [], maxHistoryAgeMs: DAY })
  await duty.compactNow({ role: 'leader', term: machine.term + 1, leaderId: 1, propose: async (command) => machine.run(command) })
  expect(machine.history.compactedRevision).toBe(0)
})

describe('a key that ends while the cluster is down', () => {
  const expiring = (key: string, ttlMs: number) =>
    ({ type: 'put', stamp: null, key: keyFromString(key), value: keyFromString(key), ttlMs }) as const

  it('leaves the history a retention after its end', async () => {
    const node = new Node()
    const first = await node.open()
    first.run(expiring('early', HOUR), expiring('late', 31 * DAY - HOUR))
    const { revision } = first
    const machine = await node.open({}, 31 * DAY)
    expect({ keys: machine.keys, revision: machine.revision }).toEqual({ keys: 0, revision: revision + 2 })
    expect(machine.history.compactedRevision).toBe(revision + 1)
  })

  it('does not age the writes that follow', async () => {
    const node = new Node()
    ;(await node.open()).run(expiring('early', HOUR))
    const second = await node.open({}, 31 * DAY)
    const { revision } = second
    second.run(put('price', '5'), put('price', '6'))
    expect((await node.open({}, HOUR)).history.compactedRevision).toBe(revision)
  })
})
