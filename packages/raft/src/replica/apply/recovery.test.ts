import { describe, expect, it } from 'vitest'
import { DURING_RECOVERY } from './recovery.js'
import { TestReplicas } from '../replicas.test-support.js'
import { bytesOf } from '../word-list.test-support.js'

const STALE = { consistency: 'stale' } as const
const RECORD = '/data/applied'

/** Returns a cluster in which member 1 applied three words, after which all members crashed. */
async function crashed({ hasRecord = true } = {}) {
  const cluster = await TestReplicas.open(3, { forwarding: true, bootId: 'first' })
  const member = cluster.member(1)
  const restart = (bootId: string) => cluster.restart(member, { bootId }).then(() => member.replica)
  /** Crashes the member, but keeps its `applied` file although that is never synced. The log loses its unsynced entries. */
  const kill = async () => {
    const record = member.fileSystem.contents(RECORD).slice()
    await cluster.crash(member)
    const file = await member.fileSystem.open(RECORD, 'readwrite')
    file.write(0, record)
  }
  await cluster.run(member.replica.waitFor('caught-up'))
  for (const text of ['a', 'b', 'c']) await cluster.run(member.replica.propose(bytesOf(text)))
  await cluster.clock.advanceAsync(100)
  await kill()
  if (!hasRecord) await member.fileSystem.remove(RECORD)
  for (const other of cluster.alive) await cluster.crash(other)
  return { cluster, member, restart, kill }
}

describe('a restarted member', () => {
  it('a restarted member serves its previous state without a quorum', async () => {
    const { restart, kill } = await crashed()
    for (let starts = 0; starts < 2; starts++, await kill()) expect((await restart('first')).query('length')).toBe(3)
  })

  it.each([true, false])('refuses stale reads after a power loss until it has caught up (has record: %s)', async (hasRecord) => {
    const { cluster, restart, kill } = await crashed({ hasRecord })
    await restart('second')
    // A second crash, this time without a power loss, must not make the member trust its `applied` file.
    await kill()
    const replica = await restart('second')
    expect(() => replica.query('length')).toThrow(expect.objectContaining({ code: 'TOO_STALE' }))
    await expect(cluster.run(replica.read('length', STALE))).rejects.toMatchObject({ code: 'TOO_STALE' })
    const diagnostic = { ...STALE, [DURING_RECOVERY]: true }
    expect(await replica.read('length', diagnostic)).toBe(hasRecord ? 3 : 0)
    await cluster.restart(cluster.member(2))
    await cluster.clock.advanceAsync(3000)
    expect(replica.query('length')).toBe(3)
    await cluster.crash(cluster.member(2))
    await kill()
    expect((await restart('second')).query('length')).toBe(3)
  })

  it('a stale read after a power loss waits for the first election', async () => {
    const { cluster, restart } = await crashed()
    await cluster.restart(cluster.member(2))
    expect(await cluster.run((await restart('second')).read('length', STALE))).toBe(3)
  })

  it('refuses stale reads if its disk has lost an entry that it had applied', async () => {
    const { cluster, member, restart, kill } = await crashed()
    for (const id of [2, 3]) await cluster.restart(cluster.member(id))
    await cluster.leader()
    const replica = await restart('first')
    await cluster.run(replica.waitFor('caught-up'))
    cluster.slowSyncs(member, 1000)
    expect((await cluster.run(replica.propose(bytesOf('d')))).result).toBe(4)
    await kill()
    for (const other of cluster.alive) await cluster.crash(other)
    const restarted = await restart('first')
    await expect(cluster.run(restarted.read('length', STALE))).rejects.toMatchObject({ code: 'TOO_STALE' })
  })
})

describe('a member that joins', () => {
  it.each([false, true])('refuses stale reads until it has caught up (restarted meanwhile: %s)', async (restarts) => {
    const cluster = await TestReplicas.open(1, { bootId: 'first' })
    const leader = await cluster.leader()
    await cluster.run(leader.replica.propose(bytesOf('a')))
    const joiner = await cluster.join(2)
    const restart = () => cluster.run(joiner.lifecycle.close({})).then(() => cluster.restart(joiner))
    const read = () => cluster.run(joiner.replica.read('length', STALE))
    // Programs poll `query` while a member joins.
    expect(joiner.replica.query('length')).toBe(0)
    if (restarts) await restart()
    await expect(read()).rejects.toMatchObject({ code: 'TOO_STALE' })
    const member = { id: joiner.id, name: 'n2', address: 'n2', clientAddress: '' }
    await cluster.run(leader.replica.changeMembership([{ type: 'add', member, promote: false, witness: false }]))
    await cluster.until(() => joiner.replica.leaderId !== null)
    expect(await read()).toBe(1)
    await cluster.crash(leader)
    await restart()
    expect(await read()).toBe(1)
  })
})
