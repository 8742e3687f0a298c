import { existsSync } from 'node:fs'
import type { AppliedVersion } from '@balsa/raft'
import { TestCluster } from '@balsa/sim'
import { MACHINE_HOST } from '@balsa/sim/internal'
import { expect, it, onTestFinished } from 'vitest'
import { testCluster } from '../test-cluster.js'
import { type Bug, COMMANDS, FileSum } from './file-sum.test-support.js'
import { MemberFiles } from './member-files.js'
import { RealCalls } from './real-calls.js'

const snapshots = { maxLogBytes: 500, trailingEntries: 0 }

/** Crashes a member after every fourth command, then wipes the leader and adds a member. */
async function exercise(seed: number, bug?: Bug) {
  const opened: FileSum[] = []
  const open = (directory: string): FileSum => {
    const machine = new FileSum(directory, bug)
    opened.push(machine)
    return machine
  }
  const cluster = await testCluster({ seed, open, fingerprint: (machine) => String(machine.query('sum')), snapshots })
  try {
    for (const [at, command] of [...COMMANDS, ...COMMANDS].entries()) {
      await cluster.propose(command)
      if (at % 4 !== 3) continue
      cluster.crash(1 + (at % 3))
      cluster.restart(1 + (at % 3))
    }
    await cluster.converge()
    expect([await cluster.wipe(await cluster.leader()), await cluster.add()]).toEqual([4, 5])
    for (const member of cluster.members) cluster.crash(member)
    for (const member of cluster.members) cluster.restart(member)
    await cluster.converge()
    return { opened, sums: cluster.members.map((member) => cluster.query(member, 'sum')), trace: cluster.trace(200) }
  } finally {
    await cluster.close()
  }
}

it.each([1, 2, 3, 4])('a machine on real files survives crashes, a wipe and a new member (seed %i)', async (seed) => {
  const { opened, sums } = await exercise(seed)
  expect(sums).toEqual([420, 420, 420, 420])
  expect(opened.some(({ restores }) => restores > 0)).toBe(true)
  expect(opened.some(({ durable }) => durable.appliedIndex > 0)).toBe(true)
  for (const { closes, directory } of opened) expect([closes, existsSync(directory)]).toEqual([1, false])
})

it('a change of the version reaches a machine on real files once', async () => {
  const open = (directory: string): FileSum => {
    const machine = new FileSum(directory)
    const applyVersion = (change: AppliedVersion): void => void machine.apply([{ ...change, command: Uint8Array.of(100) }])
    return Object.assign(machine, { machineVersion: 2, applyVersion })
  }
  const cluster = await testCluster({ seed: 1, open, fingerprint: (machine) => String(machine.query('sum')), snapshots })
  onTestFinished(() => cluster.close())
  await cluster.propose(Uint8Array.of(1))
  for (const member of cluster.members) cluster.crash(member)
  for (const member of cluster.members) cluster.restart(member)
  await cluster.converge()
  expect(cluster.members.map((member) => cluster.query(member, 'sum'))).toEqual([101, 101, 101])
})

it.each([1, 2, 3, 4, 5, 6])('with exactlyOnce, each command takes effect once through crashes and a wipe (seed %i)', async (seed) => {
  const fingerprint = (machine: { query(query: 'sum'): number }): string => String(machine.query('sum'))
  const open = (directory: string): FileSum => {
    const machine = new FileSum(directory)
    return seed % 2 === 0 ? machine : Object.assign(machine, { machineVersion: 2, stateFingerprint: () => fingerprint(machine) })
  }
  const cluster = await testCluster({ seed, open, fingerprint, snapshots, exactlyOnce: true })
  onTestFinished(() => cluster.close())
  await cluster.propose(Uint8Array.of(0))
  const sums: number[] = []
  for (let round = 0; round < 8; round++) {
    const leader = await cluster.leader()
    const member = cluster.members.find((id) => id !== leader) ?? 0
    // The caller's member hears nothing more, so it proposes the committed commands again.
    cluster.cut(leader, member)
    const calls = Promise.all([1, 2, 3].map(() => cluster.propose(Uint8Array.of(1), { member })))
    await cluster.advance(100)
    cluster.crash(leader)
    cluster.restart(leader)
    cluster.heal()
    sums.push(...(await calls))
    if (round === 3) await cluster.wipe(member)
    if (round === 5) for (const id of cluster.members) cluster.crash(id)
    if (round === 5) for (const id of cluster.members) cluster.restart(id)
    await cluster.converge()
  }
  expect(sums.sort((a, b) => a - b)).toEqual(Array.from({ length: 24 }, (_, at) => at + 1))
  expect(cluster.members.map((member) => cluster.query(member, 'sum'))).toEqual([24, 24, 24])
})

it('real I/O does not change the run of a seed', async () => {
  const [first, second] = await Promise.all([exercise(9), exercise(9)])
  expect(first.trace).toEqual(second.trace)
})

it.each<Bug>(['index at flush', 'index at close'])('catches the bug "%s"', async (bug) => {
  await expect(exercise(1, bug)).rejects.toThrow(/Store the index in the same transaction as the rows.*seed 1/s)
})

it('names a call that hangs', async () => {
  const open = (directory: string) => Object.assign(new FileSum(directory), { apply: () => new Promise(() => undefined) })
  const cluster = await TestCluster.open({ size: 1, [MACHINE_HOST]: new MemberFiles(open, new RealCalls(50)) } as never)
  onTestFinished(() => cluster.close())
  await expect(cluster.propose(Uint8Array.of(1))).rejects.toThrow('apply of member 1 is still pending')
})

it.each([
  [{ open: 1 }, /open is a function/],
  [{ machine: () => null }, /either machine or open/],
  [{ open: () => ({}) }, /must return a DiskStateMachine/],
  [{ open: () => Promise.reject(new Error('no such table')) }, /no such table/],
])('refuses %o', async (options, message) => {
  await expect(testCluster({ open: (directory) => new FileSum(directory), ...(options as object) })).rejects.toThrow(message)
})

it('waits for the real I/O of every group on one clock', async () => {
  const open = (directory: string): FileSum => new FileSum(directory)
  const front = await testCluster({ initial: { n: 0 }, commands: { add: (state, by: number) => (state.n += by) } })
  const groups = [await testCluster({ open, sharesClockWith: front }), await testCluster({ open, seed: 2, sharesClockWith: front })]
  onTestFinished(async () => {
    await Promise.all(groups.map((group) => group.close()))
  })
  for (const command of COMMANDS) await Promise.all([front.commands.add(1), ...groups.map((group) => group.propose(command))])
  await front.advance(1000)
  expect(groups.flatMap((group) => group.members.map((member) => group.query(member, 'sum')))).toEqual([210, 210, 210, 210, 210, 210])
})
