/** A state machine changes its state once when its version rises. */
import { describe, expect, it } from 'vitest'
import type { AppliedVersion } from '../../ports/state-machine.js'
import { DiskWordList, type Syncs } from '../disk-word-list.test-support.js'
import { type TestMember, TestReplicas } from '../replicas.test-support.js'
import { bytesOf, WordList } from '../word-list.test-support.js'

/** Each change of the version adds a word, so the state shows how often it has run. */
async function open(syncs: Syncs | null, exactlyOnce: boolean) {
  const program = { machineVersion: 1, fails: false }
  const newMachine = async (_: number, fileSystem: TestMember['fileSystem']): Promise<WordList> => {
    const machine = syncs === null ? new WordList() : await DiskWordList.open(fileSystem, syncs)
    const applyVersion = ({ from, to, index }: AppliedVersion): void | Promise<void> => {
      if (program.fails) throw new Error('no such column')
      machine.words.push(`${from}to${to}`)
      return machine instanceof DiskWordList ? machine.store(index) : undefined
    }
    return Object.assign(machine, { machineVersion: program.machineVersion, applyVersion, stateFingerprint: () => machine.words.join() })
  }
  const settings = { forwarding: true, divergenceCheckMs: 2000, snapshots: { trailingEntries: 0 }, exactlyOnce }
  const cluster = await TestReplicas.open(3, settings, { newMachine })
  const restartAll = async (): Promise<void> => {
    for (const member of cluster.members) await cluster.crash(member)
    for (const member of cluster.members) await cluster.restart(member)
  }
  const propose = async (word: string) => cluster.run((await cluster.leader()).replica.propose(bytesOf(word)))
  const states = async (): Promise<string[]> => {
    for (const { replica } of cluster.members) await cluster.run(replica.waitFor('caught-up'))
    return [...new Set(cluster.members.map(({ machine }) => machine.words.join()))]
  }
  const untilVersion = (version: number) =>
    cluster.until(() => cluster.alive.every(({ replica }) => replica.status().machineVersion === version))
  await propose('old')
  return { cluster, program, restartAll, propose, states, untilVersion }
}

describe.each([
  { syncs: null, exactlyOnce: false },
  { syncs: null, exactlyOnce: true },
  { syncs: 'in apply', exactlyOnce: false },
  { syncs: 'in flush', exactlyOnce: false },
  { syncs: 'in flush', exactlyOnce: true },
] as const)('applyVersion (%o)', ({ syncs, exactlyOnce }) => {
  it.each(['its log', 'a snapshot that ends with the change', 'a compaction'])('holds once after a restart from %s', async (source) => {
    const { cluster, program, restartAll, propose, states, untilVersion } = await open(syncs, exactlyOnce)
    // A compaction flushes a machine on disk, so that it lacks nothing but the change.
    for (const { machine } of cluster.members) machine.wants = true
    await propose('flushed')
    await cluster.clock.advanceAsync(200)
    program.machineVersion = 3
    await restartAll()
    await untilVersion(3)
    expect(await states()).toEqual(['old,flushed,1to3'])
    if (source === 'a snapshot that ends with the change')
      for (const { replica } of cluster.members) await cluster.run(replica.takeSnapshot())
    if (source === 'a compaction') {
      for (const { machine } of cluster.members) machine.wants = true
      await propose('more')
      await cluster.clock.advanceAsync(200)
    }
    program.machineVersion = 4
    await restartAll()
    await propose('new')
    await cluster.clock.advanceAsync(3000)
    expect(await states()).toEqual([`old,flushed,1to3,${source === 'a compaction' ? 'more,' : ''}3to4,new`])
    await cluster.close()
  })

  it('stops the member if it throws, and runs again at the next start', async () => {
    const { cluster, program, restartAll, states, untilVersion } = await open(syncs, exactlyOnce)
    Object.assign(program, { machineVersion: 2, fails: true })
    await restartAll()
    const error = await cluster.run(Promise.race(cluster.members.map(({ replica }) => replica.closed)))
    expect(error).toMatchObject({ code: 'STATE_MACHINE_FAILED', message: expect.stringContaining('applyVersion: no such column') })
    program.fails = false
    await restartAll()
    await untilVersion(2)
    expect(await states()).toEqual(['old,1to2'])
    await cluster.close()
  })
})
