// @ts-check
/** One `Replica` of bench/raft.mjs. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { serveTurns } from './rotation.mjs'

const [from = '', side, own = '', list = '', dataDir] = process.argv.slice(2)
const addresses = list.split(',')
let bytes = 0

const replica = await createRequire(join(from, 'package.json'))('balsa').Replica.open({
  id: `m${addresses.indexOf(own)}`,
  members: Object.fromEntries(addresses.map((address, at) => [`m${at}`, address])),
  insecure: true,
  dataDir,
  exactlyOnce: side === 'once',
  // The default of hashicorp/raft.
  core: { electionTimeoutMs: 1000 },
  stateMachine: {
    apply: (/** @type {{ command: Uint8Array }[]} */ batch) => batch.map(({ command }) => (bytes += command.length)),
    query: () => bytes,
    snapshot: () => Readable.from([Buffer.from(String(bytes))]),
    restore: async (/** @type {AsyncIterable<Uint8Array>} */ chunks) => void (bytes = Number(await text(chunks))),
  },
})

await serveTurns((work) => {
  if (replica.role !== 'leader') return null
  const command = new Uint8Array(Number(work))
  return command.length === 0 ? () => replica.read(null) : () => replica.propose(command)
})
