// @ts-check
/** On a full disk, Node's compile cache leaves a hundred empty files at each run. So the programs do not turn it on. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { succeed } from '../compat/checks.mjs'
import { BALSACTL, BALSAD } from '../support/local-cluster.mjs'

test('balsactl and balsad write nothing to the temporary folder', async (context) => {
  const folder = mkdtempSync(join(tmpdir(), 'balsa-compile-cache-test-'))
  context.after(() => rmSync(folder, { recursive: true }))
  const env = ['env', '-u', 'NODE_COMPILE_CACHE', '-u', 'NODE_DISABLE_COMPILE_CACHE', `TMPDIR=${folder}`]
  for (const program of [BALSACTL, BALSAD]) await succeed([...env, process.execPath, program, '--version'])
  assert.deepEqual(readdirSync(folder), [])
})
