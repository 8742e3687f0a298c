// @ts-check
/** Follows the tutorial from an empty directory with the tarball. Only ports are replaced. Needs the npm registry. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { packTarball } from '../support/tarball.mjs'
import { codeOf } from './blocks.mjs'
import { openTerminal } from './terminal.mjs'

test('the tutorial quotes the files that it runs', () => {
  for (const [file, code] of [
    ['shop.mjs', codeOf('docs/tutorial.md#a-single-node', 'js')],
    ['shop.mjs', codeOf('docs/tutorial.md#a-queue', 'js')],
    ['shop.test.mjs', codeOf('docs/tutorial.md#a-test', 'js')],
    ['server.mjs', codeOf('docs/tutorial.md#three-instances', 'js')],
  ])
    assert.ok(readFileSync(join(root, `examples/fastify/${file}`), 'utf8').includes(String(code)), `${file} lacks:\n${code}`)
})

test('the tutorial goes from one instance to six, and its balsactl commands work in a new shell', async (t) => {
  const { cwd, run, shows, write } = await openTerminal(t)
  await packTarball(cwd)
  await run('export npm_config_offline=false npm_config_prefer_offline=true npm_config_audit=false')
  await run(codeOf('docs/tutorial.md', 'sh', 0))
  await run(codeOf('docs/tutorial.md#a-single-node', 'sh'))
  assert.match(await run(codeOf('docs/tutorial.md#a-test', 'sh')), /pass 1\n/)
  await run(codeOf('docs/tutorial.md#three-instances', 'sh'))
  await run(codeOf('docs/tutorial.md#six-instances', 'sh'))
  assert.deepEqual(new Set(readFileSync(join(cwd, 'shop.log'), 'utf8').match(/Order \d/g)), new Set(['Order 1', 'Order 2']))
  assert.deepEqual(readdirSync(join(cwd, 'data')), ['a', 'b', 'c'])

  // Processes stand in for the containers, at the same peer ports.
  await run(codeOf('docs/tutorial.md#a-deploy', 'sh').replace(/^.*docker compose.*$/gm, ''))
  assert.equal(statSync(join(cwd, '.env')).mode & 0o777, 0o600)
  await run(codeOf('docs/tutorial.md#three-instances', 'sh', 0).replace(/^(kill|export|call) .*$/gm, ''))
  const NEW_SHELL = 'env -i PATH="$PATH" HOME="$HOME" bash -e'
  write('back-up.sh', codeOf('docs/tutorial.md#back-up', 'sh'))
  await run(`${NEW_SHELL} back-up.sh`)
  assert.ok(statSync(join(cwd, 'shop.snapshot')).size > 0)
  write('console.sh', codeOf('docs/tutorial.md#see-what-is-going-on', 'sh', 1))
  await run(`${NEW_SHELL} console.sh &`)
  const [, url] = await shows(/Open (http:\S+) /)
  const { members } = JSON.parse(await (await fetch(`${url}console/cluster`)).text())
  assert.deepEqual(members.map((/** @type {{ name: string }} */ { name }) => name).sort(), ['a', 'b', 'c'])

  // The file counts only if a command names it.
  write('unnamed.sh', codeOf('docs/tutorial.md#back-up', 'sh').replace('--dotenv .env ', ''))
  assert.match(await run(`! ${NEW_SHELL} unnamed.sh`), /needs the cluster's secret.*--dotenv/)
})
