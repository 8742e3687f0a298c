// @ts-check
/** The shell examples of docs/access.md, run in order. Only the ports differ. */
import assert from 'node:assert/strict'
import { readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { execute } from '../../scripts/compat/checks.mjs'
import { BALSACTL, BALSAD } from '../../scripts/local-cluster.mjs'
import { pickPorts } from '../../scripts/ports.mjs'
import { root } from '../../scripts/processes.mjs'
import { scratch } from './deployment.mjs'

test('the guide enables mTLS, authentication and RBAC, and its commands print what it says', async (t) => {
  const directory = scratch(t)
  symlinkSync(BALSAD, join(directory, 'balsad'))
  symlinkSync(BALSACTL, join(directory, 'balsactl'))
  const { client, peer } = await pickPorts()
  const blocks = [...readFileSync(join(root, 'docs/access.md'), 'utf8').matchAll(/^```sh\n(.*?)^```/gms)].map(([, block]) => block)
  const steps = blocks.join('').replace(/:(2379|2380)\b/g, (_, port) => `:${port === '2379' ? client : peer}`)
  const expected = [...steps.matchAll(/# prints (.*)/g)].map(([, text]) => `${text}\n`)
  const script = `trap 'kill $!; wait' EXIT; exec 3>&1 1>&2\n${steps.replace(/^(.*)# prints .*/gm, '{ $1; } >&3')}`
  const env = { PATH: `${directory}:${process.env['PATH']}` }
  const { code, out, err } = await execute('bash', ['-ec', script], { cwd: directory, env, timeoutMs: 180_000 })
  assert.deepEqual([code, out], [0, expected.join('')], err)
  assert.match(err, /PERMISSION_DENIED/)
})
