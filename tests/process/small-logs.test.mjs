// @ts-check
/** Node.js 20 can miscompile the log's decoder, which then overwrites the cached string of a number. See `wrongLength` in record.ts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { succeed } from '../compat/checks.mjs'

const PROGRAM = fileURLToPath(new URL('small-logs-program.mjs', import.meta.url))

/** These make V8 inline the same functions in every run. Without them, only a few runs in a hundred meet the fault. */
const FLAGS = ['--no-concurrent-recompilation', '--no-lazy-feedback-allocation']

test('opening many small logs does not corrupt the heap', async () => {
  assert.deepEqual(JSON.parse(await succeed([process.execPath, ...FLAGS, PROGRAM])), [])
})
