/**
 * `npm run bench [-- NAME ...]`: runs the named benchmarks in bench/, or all, each in its own process. With one NAME, further arguments are
 * passed on to it. Compare only figures of one run: the speed of shared machines changes from minute to minute.
 *
 * A new benchmark should:
 * - let its sides take alternating turns, after a warm-up for the JIT compiler
 * - give each build a new data directory, because reclamation starts only after many writes
 * - switch a disk-related setting within one process, because the disk keeps working while a process is paused
 * - measure watches before a large load, after which a virtual disk may stall for a while
 */
import { readdirSync } from 'node:fs'
import { cpus } from 'node:os'
import { join } from 'node:path'
import { build, root, run } from './processes.mjs'

const names = readdirSync(join(root, 'bench'))
  .filter((name) => name.endsWith('.ts'))
  .map((name) => name.slice(0, -'.ts'.length))
const given = process.argv.slice(2)
const firstOption = given.findIndex((argument) => argument.startsWith('-'))
const wanted = firstOption === -1 ? given : given.slice(0, firstOption)
const options = given.slice(wanted.length)
const unknown = wanted.filter((name) => !names.includes(name))
if (unknown.length > 0) {
  process.stderr.write(`There is no benchmark ${unknown.join(', ')}. There are: ${names.join(', ')}\n`)
  process.exit(2)
}
if (options.length > 0 && wanted.length !== 1) {
  process.stderr.write(
    `Options belong to one benchmark: npm run bench -- NAME ${options.join(' ')}, where NAME is one of: ${names.join(', ')}\n`,
  )
  process.exit(2)
}
await build([process.execPath, 'scripts/build.ts'])
console.log(`Node ${process.version}, ${cpus().length} cores (${cpus()[0]?.model ?? 'unknown'}), ${process.platform}`)
let failed = 0
for (const name of wanted.length > 0 ? wanted : names) {
  console.log('')
  const { exitCode } = await run([process.execPath, join(root, 'bench', `${name}.ts`), ...options], { show: true, deadlineMs: 3_600_000 })
  if (exitCode !== 0) failed++
}
process.exitCode = failed === 0 ? 0 : 1
