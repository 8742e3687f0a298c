// @ts-check
/** Smoke tests on other runtimes: Node.js from conda-forge (needs micromamba), Bun and Deno from their own npm packages. */
import { join } from 'node:path'
import { BALSACTL } from '../support/local-cluster.mjs'
import { pickPort } from '../support/ports.mjs'
import { root } from '../../scripts/processes.mjs'
import { equal, includes, Running, succeed } from './checks.mjs'

/** The oldest release that `engines` admits. */
const NODE_VERSION = '26.10'
const SMOKE = join(root, 'tests/compat/runtime-smoke.mjs')

/** @param {readonly string[]} command @param {string} cwd */
const outputOf = async (command, cwd) => (await succeed(command, { cwd, env: { DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' } })).trim()

/** @param {string} directory */
export async function prepare(directory) {
  await outputOf(['micromamba', 'create', '-y', '-p', join(directory, 'node'), '-c', 'conda-forge', `nodejs=${NODE_VERSION}`], directory)
  await outputOf(['npm', 'install', '--prefix', directory, '--no-audit', '--no-fund', 'bun@1.5.0', 'deno@2.9.10'], directory)
}

/** @param {import('./console.mjs').Context} context */
export async function run({ cluster, checks, directory }) {
  const smoke = async (/** @type {string[]} */ runtime, /** @type {string} */ name, /** @type {string[]} */ endpoints) =>
    equal(await outputOf([...runtime, SMOKE, join(directory, `data-${name}`), ...endpoints], root), 'passed')
  const node = join(directory, 'node/bin/node')
  await checks.check(`Node.js ${await outputOf([node, '--version'], root)}: balsad, balsactl, connect and openStore`, async () => {
    const dev = new Running(node, [BALSACTL, 'dev', '--port', String(await pickPort()), '-o', 'json'])
    try {
      await dev.until('\n', 60_000)
      const { endpoints } = JSON.parse(dev.out)
      await smoke([node], 'node', endpoints)
      // Add a user, to check that the password-hashing thread works on this version.
      const added = await fetch(`http://${endpoints[0]}/v3/auth/user/add`, { method: 'POST', body: '{"name":"a","password":"b"}' })
      includes(await added.text(), 'header')
    } finally {
      await dev.end()
    }
  })
  // Deno's code cache can return an earlier build of a large CommonJS file that has the same path and length.
  for (const [name = '', ...args] of [['bun'], ['deno', 'run', '--allow-all', '--no-lock', '--no-code-cache']]) {
    await checks.check(`${name}: connect and openStore`, () =>
      smoke([join(directory, 'node_modules/.bin', name), ...args], name, cluster.endpoints),
    )
  }
}
