/** Tests `exactlyOnce` with a state machine on disk, whose files hold no sessions. */
import { describe, expect, it } from 'vitest'
import { DiskWordList, type Syncs } from '../disk-word-list.test-support.js'
import { type TestMember, TestReplicas } from '../replicas.test-support.js'
import { bytesOf } from '../word-list.test-support.js'

const exactlyOnce = { encode: (n: number) => Uint8Array.of(n), decode: (bytes: Uint8Array) => bytes[0] ?? 0 }

/** Commits a follower's command while that follower hears nothing, so that it will propose the command again. */
async function withUnansweredCommand(syncs: Syncs) {
  const snapshots = { maxLogBytes: -1, trailingEntries: 0 }
  const newMachine = (_id: number, fileSystem: TestMember['fileSystem']) => DiskWordList.open(fileSystem, syncs)
  const cluster = await TestReplicas.open(3, { exactlyOnce, snapshots }, { newMachine })
  const leader = await cluster.leader()
  const [origin, other] = cluster.members.filter((member) => member !== leader) as [TestMember, TestMember]
  await cluster.run(leader.replica.propose(bytesOf('first')))
  await cluster.run(origin.replica.readIndex())
  const { lastIndex } = leader.replica.status()
  const call = origin.replica.propose(bytesOf('once'))
  call.catch(() => undefined)
  await cluster.until(() => leader.replica.status().lastIndex > lastIndex)
  cluster.network.isolate(origin.id)
  await cluster.until(() => other.machine.words.includes('once'))
  const restart = async (member: TestMember): Promise<void> => {
    await cluster.crash(member)
    await cluster.restart(member)
    cluster.network.isolate(origin.id)
  }
  return { cluster, leader, origin, other, call, restart }
}

describe.each<Syncs>(['in apply', 'in flush'])('exactlyOnce with a machine that syncs %s', (syncs) => {
  it.each(['no snapshot', 'a reference', 'a copy'])('skips a duplicate after a power loss with %s', async (kind) => {
    const { cluster, leader, other } = await withUnansweredCommand(syncs)
    const { lastIndex } = leader.replica.status()
    const [entry] = await cluster.run(leader.storage.readEntries(lastIndex, lastIndex, 1000))
    other.machine.wants = kind === 'a reference'
    await cluster.run(leader.replica.propose(bytesOf('second')))
    await cluster.clock.advanceAsync(200)
    other.machine.wants = false
    if (kind === 'a copy') await cluster.run(other.replica.takeSnapshot())
    expect(other.replica.status().snapshotIndex >= lastIndex).toBe(kind !== 'no snapshot')
    await cluster.run(leader.replica.propose(bytesOf('third')))
    await cluster.until(() => other.machine.words.includes('third'))
    await cluster.crash(leader)
    await cluster.crash(other)
    await cluster.restart(other, { firstCommand: () => entry?.payload ?? null })
    await cluster.run(other.replica.propose(bytesOf('last')))
    expect(other.machine.words).toEqual(['first', 'once', 'second', 'third', 'last'])
    await cluster.close()
  })
})

describe('a result that a restart has lost', () => {
  async function catchUpFromRestarted(restartsBoth: boolean) {
    const { cluster, leader, origin, other, call, restart } = await withUnansweredCommand('in apply')
    await restart(leader)
    if (restartsBoth) await restart(other)
    await cluster.run(leader.replica.propose(bytesOf('second')))
    if (other.replica.role === 'leader') await cluster.run(other.replica.transferLeadership(leader.id))
    await cluster.run(leader.replica.takeSnapshot())
    cluster.network.heal()
    const outcome = await cluster.run(call.catch((error: unknown) => error))
    expect(origin.machine.restores).toBe(1)
    expect(origin.machine.words).toEqual(['first', 'once', 'second'])
    await cluster.close()
    return outcome
  }

  it('comes from a member that still has it', async () => {
    expect(await catchUpFromRestarted(false)).toMatchObject({ result: 2 })
  })

  it('is reported as lost if no member has it', async () => {
    expect(await catchUpFromRestarted(true)).toMatchObject({ code: 'OUTCOME_UNKNOWN', message: expect.stringContaining('was applied at') })
  })
})

it.each([false, true])('a member on disk does not open without exactlyOnce again (after a reference: %s)', async (hasReference) => {
  const newMachine = (_id: number, fileSystem: TestMember['fileSystem']) => DiskWordList.open(fileSystem, 'in apply')
  const cluster = await TestReplicas.open(1, { exactlyOnce }, { newMachine })
  const leader = await cluster.leader()
  await cluster.run(leader.replica.propose(bytesOf('once')))
  leader.machine.wants = hasReference
  await cluster.run(leader.replica.start(bytesOf('plain')))
  await cluster.clock.advanceAsync(100)
  await cluster.crash(leader)
  await expect(cluster.restart(leader, { exactlyOnce: false })).rejects.toThrow(/uses exactlyOnce/)
})
