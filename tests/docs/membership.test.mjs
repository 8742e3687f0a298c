// @ts-check
/** Runs the application of lifecycle.md and membership.md on this checkout's build. manual.long.test.mjs runs the commands for balsad. */
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { BALSACTL } from '../support/local-cluster.mjs'
import { codeOf } from './blocks.mjs'
import { openTerminal } from './terminal.mjs'

test('an application starts for the first time, and replaces a lost disk', async (t) => {
  const { run, write } = await openTerminal(t, root)
  write('app.mjs', codeOf('docs/lifecycle.md#the-first-start', 'js'))
  await run(`balsactl() { node '${BALSACTL}' "$@"; }`)
  await run(codeOf('docs/lifecycle.md#the-first-start', 'sh'))
  await run(codeOf('docs/membership.md#replace-a-lost-disk-automatically', 'sh'))
})
