/** `node scripts/with-node.ts MAJOR|newest COMMAND...` runs a command with another release of Node.js, from conda-forge. */
import { preferCondaForge } from '../tests/compat/programs.mjs'
import { run } from './processes.mjs'

const [release = '', ...command] = process.argv.slice(2)
if (!/^(\d+|newest)$/.test(release) || command.length === 0) {
  console.error('usage: node scripts/with-node.ts MAJOR|newest COMMAND...')
  process.exit(2)
}
if (process.versions.node.split('.')[0] !== release)
  await preferCondaForge('node', release === 'newest' ? 'nodejs' : `nodejs=${release}`, `node-${release}`)
const options = { show: true, deadlineMs: 12 * 3_600_000, env: { PATH: process.env['PATH'] ?? '' } }
await run(['node', '--version'], options)
process.exitCode = (await run(command, options)).exitCode
