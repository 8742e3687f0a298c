/** One `Replica` of bench/raft.ts. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { byteCounter } from './byte-counter.ts'
import { serveTurns } from './rotation.ts'

const [from = '', side, own = '', list = '', dataDir] = process.argv.slice(2)
const addresses = list.split(',')

const replica = await createRequire(join(from, 'package.json'))('balsa').Replica.open({
  id: `m${addresses.indexOf(own)}`,
  members: Object.fromEntries(addresses.map((address, at) => [`m${at}`, address])),
  insecure: true,
  dataDir,
  exactlyOnce: side === 'once',
  // The default of hashicorp/raft.
  core: { electionTimeoutMs: 1000 },
  stateMachine: byteCounter(),
})

await serveTurns((work) => {
  if (replica.role !== 'leader') return null
  const command = new Uint8Array(Number(work))
  return command.length === 0 ? () => replica.read(null) : () => replica.propose(command)
})
