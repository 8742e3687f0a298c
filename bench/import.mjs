// @ts-check
/** `npm run bench -- import` compares the CPU time of `import 'balsa'` and `import 'fastify'`, alternately, each in a new process. */
import { execFileSync } from 'node:child_process'
import { root } from '../scripts/processes.mjs'
import { median } from './load/median.mjs'

const ROUNDS = 11

/** @param {string} name @returns {number} */
function importMs(name) {
  const program = `const before = process.cpuUsage()
await import('${name}')
const { user, system } = process.cpuUsage(before)
process.stdout.write(String((user + system) / 1000))`
  return Number(execFileSync(process.execPath, ['--input-type=module', '--eval', program], { cwd: root, encoding: 'utf8' }))
}

const rounds = Array.from({ length: ROUNDS }, () => ({ balsa: importMs('balsa'), fastify: importMs('fastify') }))
const balsa = median(rounds.map((round) => round.balsa))
const fastify = median(rounds.map((round) => round.fastify))
console.log(
  `import, median CPU time of ${ROUNDS}: balsa ${balsa.toFixed(0)} ms, fastify ${fastify.toFixed(0)} ms, ratio ${(balsa / fastify).toFixed(2)}`,
)
