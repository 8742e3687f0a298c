// @ts-check
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'

/** Behaves like the scripts that start a cluster: it runs a child process first, then handles SIGTERM itself. */
const PROGRAM = `
import { run } from '${root}/scripts/processes.mjs'
await run([process.execPath, '-e', ''])
process.once('SIGTERM', () => setTimeout(() => process.exit(7)))
process.stdout.write('ready')
setInterval(() => {}, 1000)
`

test('an interrupted script runs its own SIGTERM handler after it has run a child process', async () => {
  const child = spawn(process.execPath, ['--input-type=module', '-e', PROGRAM], { stdio: ['ignore', 'pipe', 'inherit'] })
  await once(child.stdout, 'data')
  child.kill('SIGTERM')
  assert.deepEqual(await once(child, 'exit'), [7, null])
})
