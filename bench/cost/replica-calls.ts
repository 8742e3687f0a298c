/** A `Replica`'s calls, at the leader. The members are those of bench/raft.ts. */
import { join } from 'node:path'
import { byteCounter } from '../load/byte-counter.ts'
import { balsaOf, type Deployment, LEADER, pickMembers, type Setting, startProcess, VALUE } from './deployment.ts'

const ELECTION_MS = 60_000

export async function deployReplica({ from, directory, members: count, isOneThread }: Setting): Promise<Deployment> {
  const members = await pickMembers(count)
  const options = { members, insecure: true, core: { electionTimeoutMs: 1000 } }
  const open = (id: string) => balsaOf(from).Replica.open({ ...options, id, dataDir: join(directory, id), stateMachine: byteCounter() })
  function startFollower([id, address]: [string, string]) {
    const args = [from, 'replica', address, Object.values(members).join(), join(directory, id)]
    const program = join(import.meta.dirname, '../load/replica-member.ts')
    return startProcess([program, ...args])
  }
  const followers = Object.entries(members).filter(([id]) => id !== LEADER)
  const pids = [process.pid, ...(isOneThread ? [] : followers.map(startFollower))]
  const [replica] = await Promise.all([open(LEADER), ...(isOneThread ? followers.map(([id]) => open(id)) : [])])
  await replica.waitFor('caught-up', { timeoutMs: ELECTION_MS })
  if (replica.role !== 'leader') await replica.transferLeadership(LEADER, { timeoutMs: ELECTION_MS })
  const command = new TextEncoder().encode(VALUE)
  return { pids, prepare: ({ work }) => (work === 'replica-read' ? () => replica.read(null) : () => replica.propose(command)) }
}
