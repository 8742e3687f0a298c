/**
 * npm run bench -- raft [options]
 *
 * Compares Replica with hashicorp/raft on BoltDB. Each side has three processes on loopback, an fsynced log, a state machine that counts
 * bytes, and its callers at the leader. The peer is built from Debian 13's packages, which needs apt, and Go or micromamba.
 *
 *   --only LIST      loads as BYTES:CALLERS, where 0 bytes is a read that a majority confirms
 *   --sides LIST     any of replica, once (Replica with exactlyOnce) and hashicorp
 *   --beside DIR     add another built checkout
 *   --rounds N       turns for each load and side (5)
 *   --turn-ms N      the length of a turn (700)
 *   --warm-up-ms N   the warm-up for each load and side (3000)
 */
import { mkdtempSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { root } from '../scripts/processes.mjs'
import { readFlags, refuse } from '../scripts/usage.ts'
import { freePorts, HOST } from '../tests/support/ports.mjs'
import { buildHashicorpMember } from './load/hashicorp.ts'
import { compare, ROTATION_FLAGS, scratchDirectory, startSide } from './load/rotation.ts'

const ELECTION_SECONDS = 60
const flags = readFlags(import.meta.filename, {
  ...ROTATION_FLAGS,
  only: { type: 'string', default: '256:1,256:64,256:512,16384:16,0:1,0:64' },
  sides: { type: 'string', default: 'replica,once,hashicorp' },
})
if (!flags.only.split(',').every((load) => /^\d{1,6}:[1-9]\d{0,3}$/.test(load))) refuse('--only takes loads such as 256:64,0:1')
const directory = scratchDirectory()

async function programOf(name: string) {
  if (name === 'hashicorp') return [await buildHashicorpMember()]
  if (!['replica', 'once', 'beside'].includes(name)) refuse('--sides takes some of replica,once,hashicorp')
  return [process.execPath, join(root, 'bench/load/replica-member.ts'), name === 'beside' ? resolve(flags.beside ?? '') : root, name]
}

const sides = new Map()
for (const name of [...flags.sides.split(','), ...(flags.beside === undefined ? [] : ['beside'])]) {
  const program = await programOf(name)
  const addresses = (await freePorts(3)).map((port) => `${HOST}:${port}`)
  const side = startSide(addresses.map((own) => [...program, own, addresses.join(), mkdtempSync(join(directory, name))]))
  for (let seconds = 0; (await side('1:1', 10)) === 0; seconds++) {
    if (seconds === ELECTION_SECONDS) throw new Error(`${name} has elected no leader`)
    await sleep(1000)
  }
  sides.set(name, side)
}
await compare(
  sides,
  [
    ['replica', 'hashicorp'],
    ['once', 'hashicorp'],
    ['once', 'replica'],
    ['replica', 'beside'],
  ],
  flags,
)
process.exit()
