import type { BalsaError } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { ManualClock } from '../../testing/memory/manual-clock.js'
import { SHARES_COMMANDS } from '../command-copies.js'
import { type TestReplica, TestReplicas } from '../replicas.test-support.js'
import { WordList } from '../word-list.test-support.js'
import { PendingBytes } from './pending-bytes.js'
import { ProposalLine } from './proposal-line.js'

/** Four commands fit into the limit, with their session headers. */
const COMMAND = new Uint8Array(1000).fill(97)
const core = { maxUncommittedBytes: 4500 }

const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    (error: BalsaError) => error.code,
  )

async function tally(calls: readonly Promise<unknown>[]): Promise<Record<string, number>> {
  const counts: Record<string, number> = {}
  for (const code of await Promise.all(calls.map(codeOf))) counts[code] = (counts[code] ?? 0) + 1
  return counts
}

const burst = (replica: TestReplica, options = {}) => tally(Array.from({ length: 20 }, () => replica.propose(COMMAND, options)))

async function withoutQuorum(exactlyOnce: boolean, traits: object = {}) {
  const cluster = await TestReplicas.open(3, { exactlyOnce, core }, { newMachine: () => Object.assign(new WordList(), traits) })
  const origin = await cluster.leader()
  const others = cluster.members.filter((member) => member !== origin)
  for (const member of others) await cluster.crash(member)
  await cluster.until(() => origin.replica.leaderId === null)
  return { cluster, origin, others }
}

describe('without a quorum, a member keeps as many bytes of commands as a leader accepts', () => {
  it('and applies those once it has a leader', async () => {
    const { cluster, origin, others } = await withoutQuorum(true)
    const outcomes = burst(origin.replica)
    for (const member of others) await cluster.restart(member)
    expect(await cluster.run(outcomes)).toEqual({ ok: 4, OVERLOADED: 16 })
    expect(origin.machine.words).toHaveLength(4)
  })

  it.each([
    { exactlyOnce: true, code: 'DEADLINE' },
    { exactlyOnce: false, code: 'NO_LEADER' },
  ])('and has the same room again when they have ended with $code', async ({ exactlyOnce, code }) => {
    const { cluster, origin } = await withoutQuorum(exactlyOnce)
    for (let round = 0; round < 3; round++)
      expect(await cluster.run(burst(origin.replica, { timeoutMs: 300 }))).toEqual({ [code]: 4, OVERLOADED: 16 })
  })

  it('also if they wait for a machineVersion, and does not read a command that it refuses', async () => {
    let commandsRead = 0
    const commandVersion = (): number => {
      commandsRead += 1
      return 2
    }
    const { cluster, origin } = await withoutQuorum(true, { machineVersion: 2, commandVersion })
    expect(origin.replica.status().machineVersion).toBeUndefined()
    expect(await cluster.run(burst(origin.replica, { timeoutMs: 300 }))).toEqual({ DEADLINE: 4, OVERLOADED: 16 })
    expect(commandsRead).toBe(4)
  })

  it("but the store's commands still get NO_LEADER, which it retries", async () => {
    const { cluster, origin } = await withoutQuorum(false, { [SHARES_COMMANDS]: true })
    expect(await cluster.run(burst(origin.replica))).toEqual({ NO_LEADER: 20 })
  })
})

it('a member with a quorum keeps more than that for a slow state machine', async () => {
  const cluster = await TestReplicas.open(3, { exactlyOnce: true, core })
  const { replica, machine } = await cluster.leader()
  const gate = Promise.withResolvers<void>()
  machine.gate = gate.promise
  const calls: Promise<unknown>[] = []
  for (let sent = 0; sent < 20; sent++) {
    calls.push(replica.propose(COMMAND))
    await cluster.clock.advanceAsync(20)
  }
  gate.resolve()
  expect(await cluster.run(tally(calls))).toEqual({ ok: 20 })
})

describe('commands that a line holds back', () => {
  function lineOfOne(hasQuorum: boolean) {
    const clock = new ManualClock()
    const line = new ProposalLine(clock, Infinity, 1)
    const pendingBytes = new PendingBytes(core.maxUncommittedBytes, () => hasQuorum)
    const propose = (): Promise<void> => new Promise((resolve) => clock.setTimer(100, resolve))
    const send = (options = {}) =>
      clock.settled(tally(Array.from({ length: 20 }, () => line.runCommand(COMMAND, options, pendingBytes, propose))))
    return send
  }

  it('count toward the limit until they begin or time out', async () => {
    const send = lineOfOne(false)
    expect(await send()).toEqual({ ok: 5, OVERLOADED: 15 })
    expect(await send({ timeoutMs: 50 })).toEqual({ ok: 1, DEADLINE: 4, OVERLOADED: 15 })
    expect(await send()).toEqual({ ok: 5, OVERLOADED: 15 })
  })

  it('are not refused while there is a quorum', async () => {
    expect(await lineOfOne(true)()).toEqual({ ok: 20 })
  })
})
