import { afterEach, expect, it } from 'vitest'
import { memberOf } from 'virtual-cluster'
import type { SnapshotDescription } from '../log/storage.js'
import { TestReplicas } from './replicas.test-support.js'
import { bytesOf } from './word-list.test-support.js'

const FOUR = memberOf(4)
/** Small batches give many opportunities for a snapshot. */
const limits = { maxApplyEntries: 5 }

let cluster: TestReplicas
afterEach(() => cluster.close())

async function write(count: number, prefix: string): Promise<void> {
  const { replica } = await cluster.leader()
  await cluster.run(Promise.all(Array.from({ length: count }, (_, at) => replica.propose(bytesOf(`${prefix}${at}`)))))
}

async function addFour(witness: boolean): Promise<void> {
  const { replica } = await cluster.leader()
  await cluster.run(replica.changeMembership([{ type: 'add', member: FOUR, promote: true, witness }]))
}

it('a joining member takes snapshots only once it has applied a configuration', async () => {
  cluster = await TestReplicas.open(3)
  await write(60, 'before')
  const { storage, machine, replica } = await cluster.join(4, { limits, snapshots: { maxLogBytes: 200 } })
  const taken: SnapshotDescription[] = []
  const { snapshots } = storage
  const plainWrite = snapshots.write.bind(snapshots)
  snapshots.write = (description, chunks) => {
    taken.push(description)
    return plainWrite(description, chunks)
  }
  await addFour(false)
  await write(60, 'after')
  await cluster.until(() => machine.words.length === 120)
  await write(60, 'later')
  await cluster.until(() => machine.words.length === 180)
  expect(taken.length).toBeGreaterThan(0)
  expect(replica.status().snapshotIndex).toBeGreaterThan(0)
  for (const { configuration } of taken) expect(configuration.voters.length).toBeGreaterThanOrEqual(3)
})

it('a witness recovers its stripped log and empty snapshot after a power loss, and still counts towards the quorum', async () => {
  cluster = await TestReplicas.open(3)
  await write(1, 'first')
  const first = await cluster.join(4, { limits, snapshots: { maxLogBytes: -1 } })
  await addFour(true)
  await write(20, 'secret')
  const leader = await cluster.leader()
  await cluster.until(() => leader.replica.status().configuration.voters.includes(FOUR.id))
  await cluster.until(() => first.replica.status().appliedIndex === leader.replica.status().commitIndex)
  const meta = await cluster.run(first.replica.takeSnapshot())
  await write(5, 'more')
  await cluster.until(() => first.replica.status().appliedIndex === leader.replica.status().commitIndex)
  await cluster.crash(first)
  await cluster.restart(first, { limits })

  const { storage, machine, replica } = first
  expect(storage.recovered).toMatchObject({ snapshot: { index: meta.index, sizeBytes: 0, checksum: 0 } })
  expect(storage.recovered.strippedFrom).not.toBeNull()
  // The replica has taken the log's tail, so the storage no longer holds it.
  expect(storage.recovered.lastIndex).toBeGreaterThan(meta.index)
  expect(storage.takeTail()).toEqual([])
  // Three of four voters form a quorum, so the witness is needed once another voter is down.
  const gone = cluster.members.find((member) => member !== leader)
  if (gone === undefined) throw new Error('no follower')
  await cluster.crash(gone)
  await write(5, 'with its vote')
  await cluster.until(() => replica.status().appliedIndex === leader.replica.status().commitIndex)
  expect(machine.words).toEqual([])
  expect(() => replica.query('words')).toThrowError(expect.objectContaining({ code: 'UNAVAILABLE' }))
})
